/**
 * The keys of objects as MessagePack, ready to be written four bytes at a time. Most of the characters in a state belong to
 * a few dozen keys.
 */

/** The longest string whose length fits into its first byte. */
const KEY_CHARS_MAX = 31
const SHORT_STRING = 0xa0
/** Later keys are not kept: replacing earlier ones would slow down objects whose keys are ids. */
const KEYS_MAX = 2_048
/** Keys that are reserved in the stored form begin with another character than a letter. */
const USUAL_KEY = /^[a-z][ -~]*$/i

interface KnownKey {
  readonly key: string
  readonly words: readonly number[]
  /** The key that followed it last time. Comparing with that usually saves the lookup. */
  next: KnownKey | undefined
}

const known = new Map<string, KnownKey>()
let last = keep('type')!

/** The encoded key as little-endian 32-bit words, of which the last is padded. Undefined if the key is not kept. */
export function wordsOfKey(key: string): readonly number[] | undefined {
  let found = last.next
  if (found === undefined || found.key !== key) {
    found = key.length > KEY_CHARS_MAX ? undefined : (known.get(key) ?? keep(key))
    if (found === undefined) return undefined
    last.next = found
  }
  last = found
  return found.words
}

function keep(key: string): KnownKey | undefined {
  if (known.size >= KEYS_MAX || !USUAL_KEY.test(key)) return undefined
  const bytes = Buffer.alloc(1 + KEY_CHARS_MAX)
  bytes[0] = SHORT_STRING | key.length
  bytes.write(key, 1, 'latin1')
  const words: number[] = []
  for (let at = 0; at <= key.length; at += 4) words.push(bytes.readInt32LE(at))
  const kept = { key, words, next: undefined }
  known.set(key, kept)
  return kept
}
