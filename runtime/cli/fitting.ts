/**
 * Shortens text with an ellipsis to the width of the terminal. Output to a file or another program is not shortened.
 */
import stringWidth from 'string-width'

/** Minimum width of a column. */
const COLUMN_MIN = 8
/** Spaces between two columns. */
const GAP = 2

/** Made on first use, which takes 20 ms. */
let segmenter: Intl.Segmenter | undefined

/** The width of the terminal; infinite when the output is not a terminal. */
export function terminalColumns(): number {
  const { isTTY, columns } = process.stdout
  return isTTY === true && columns > 0 ? columns : Number.POSITIVE_INFINITY
}

export function cut(text: string, columns: number): string {
  if (columns === Number.POSITIVE_INFINITY || stringWidth(text) <= columns) return text
  let kept = ''
  let width = 1
  for (const { segment } of characters(text)) {
    width += stringWidth(segment)
    if (width > columns) break
    kept += segment
  }
  return `${kept}…`
}

/** Shortens a table to the available width: the widest columns first, and the first column, which identifies the row, last. */
export function fitToWidth(
  rows: readonly (readonly string[])[],
  columns: number,
): readonly (readonly string[])[] {
  if (columns === Number.POSITIVE_INFINITY) return rows
  const widths = (rows[0] ?? []).map((_, column) =>
    rows.reduce((widest, row) => Math.max(widest, stringWidth(row[column] ?? '')), 0),
  )
  const missing = () => widths.reduce((sum, width) => sum + width + GAP, -GAP) - columns
  while (missing() > 0) {
    const [first = 0, ...others] = widths
    const widest = Math.max(...others)
    if (widest > COLUMN_MIN) widths[widths.lastIndexOf(widest)] = widest - 1
    else if (first > COLUMN_MIN) widths[0] = first - 1
    else break
  }
  return rows.map(row => row.map((text, column) => cut(text, widths[column] ?? columns)))
}

function characters(text: string): Intl.Segments {
  segmenter ??= new Intl.Segmenter()
  return segmenter.segment(text)
}
