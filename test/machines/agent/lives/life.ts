/** The life of a support chat, generated from a seed. A life is plain data, so it can be shrunk and played again. */
import { Random } from '#test/simulation/random.ts'

/** The first value of each setting is the plainest, towards which a failing life is shrunk. */
const SETTINGS = {
  /** Azure's filter refuses with a status, and Claude's with an empty response. Mistral has rules for roles. */
  provider: ['azure', 'claude', 'mistral'],
  /** With `mixed`, the mode changes from message to message. */
  mode: ['none', 'steer', 'queue', 'mixed'],
  /** With `narrow`, the provider's window is small. With `slides` and `summaries`, `historyTokens` is. */
  window: ['wide', 'summaries', 'slides', 'narrow', 'narrow+summaries'],
  approval: [false, true],
  /** Whether a sub-agent makes the refunds. */
  subAgent: [false, true],
} as const

export type Setup = { readonly [Name in keyof typeof SETTINGS]: (typeof SETTINGS)[Name][number] }

/**
 * Each act with its weight. The word after the colon says what is written, or which tool call it asks for. A filter
 * refuses whatever is `poison`, and providers refuse a photo in the format `heic`.
 */
const ACTS = {
  'write:hello': 12,
  'write:refund': 12,
  'write:remind': 4,
  'write:poison': 4,
  'write:long': 5,
  'write:huge': 1,
  'write:photo': 2,
  'write:heic': 2,
  'write:lookup': 3,
  'write:lookup_fails': 2,
  'write:lookup_poison': 3,
  'write:lookup_huge': 1,
  'append:hello': 4,
  'append:poison': 2,
  'append:heic': 1,
  'reply:hello': 10,
  'reply:poison': 2,
  'reply:photo': 1,
  'reply:huge': 1,
  'edit:hello': 2,
  'edit:refund': 1,
  'edit-first:hello': 1,
  regenerate: 5,
  'lose-reply': 4,
  resend: 1,
  stop: 3,
  'staff-stop': 1,
  approve: 8,
  'deny:hello': 3,
  'deny:poison': 1,
  'slow:model': 5,
  'slow:tool': 2,
  'provider:outage': 2,
  'provider:long-outage': 1,
  'provider:wrong-key': 1,
  'provider:no-credit': 1,
  'provider:passing': 2,
  'provider:long-passing': 2,
  'provider:passing-limit': 1,
  'slip:text': 1,
  'slip:input': 2,
  'slip:summary': 1,
  'refuse-summaries': 1,
  burst: 1,
  crash: 3,
  'wait:1m': 3,
  'wait:1d': 1,
}

export type Act = keyof typeof ACTS

export interface Life {
  readonly setup: Setup
  readonly acts: readonly Act[]
}

export function generateLife(seed: number): Life {
  const random = new Random(seed, 'chat')
  const settings = Object.entries(SETTINGS).map(([name, values]) => [name, random.pick<unknown>(values)])
  // Each life lacks a third of the kinds of acts, so that a frequent failure does not hide the rare ones.
  const weights = Object.fromEntries(Object.entries(ACTS).filter(() => random.chance(2 / 3)))
  const acts = Array.from({ length: random.between(5, 18) }, () => random.weighted(weights) as Act)
  return { setup: Object.fromEntries(settings), acts }
}

/** Drops acts, and then makes the settings plain, as long as the life still fails. */
export async function shrinkLife(failing: Life, fails: (life: Life) => Promise<boolean>): Promise<Life> {
  let life = failing
  const keepIfFailing = async (smaller: Life) => {
    if (await fails(smaller)) life = smaller
  }
  for (const size of [4, 1, 1])
    for (let at = life.acts.length - size; at >= 0; at -= size)
      await keepIfFailing({ ...life, acts: life.acts.toSpliced(at, size) })
  for (const [name, [plain]] of Object.entries(SETTINGS))
    await keepIfFailing({ ...life, setup: { ...life.setup, [name]: plain } })
  return life
}
