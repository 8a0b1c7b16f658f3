/**
 * Escapes control characters in text from others, so that it takes one line and cannot change the terminal.
 */
export function plain(text: string): string {
  return text.replace(
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu,
    sign => `\\u{${sign.codePointAt(0)!.toString(16).padStart(4, '0')}}`,
  )
}
