/**
 * Escapes untrusted text for terminals: characters that move the cursor, change color or direction, or are invisible.
 * It uses JSON escapes, so JSON text keeps its meaning.
 *
 * Invariant: escaping is idempotent.
 */

/** Fast check for anything but printable ASCII and newlines, which most text passes. */
const SUSPICIOUS = /[^\n\x20-\x7e]/

/**
 * Control characters, line and paragraph separators, and invisible characters such as direction marks, zero-width
 * characters and tags. Joiners and variation selectors are allowed within an emoji or after an ideograph.
 */
const INVISIBLE =
  /(?!(?<=\p{Extended_Pictographic}\p{Emoji_Modifier}?\uFE0F?)\u200D(?=\p{Extended_Pictographic}))(?!(?<=[\p{Extended_Pictographic}\p{Ideographic}])\p{Variation_Selector})[\p{Cc}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}\uFFF9-\uFFFB]/gu

const SHORT: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** Escapes newlines too. */
export function visible(text: string): string {
  return text.includes('\n') || SUSPICIOUS.test(text) ? text.replace(INVISIBLE, escapeOf) : text
}

/** Keeps newlines. */
export function visibleLines(text: string): string {
  return SUSPICIOUS.test(text)
    ? text.replace(INVISIBLE, character => (character === '\n' ? character : escapeOf(character)))
    : text
}

function escapeOf(character: string): string {
  const units = character.split('').map(unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return SHORT[character] ?? units.join('')
}
