/**
 * Finds the long numbers that a spreadsheet has rounded when it saved a file, such as the phone number `4.47701E+11`.
 * Strangers share such a value, so the readers of files leave it out.
 */
import { textIn } from './placeholders.ts'

/** Only exponents from 10 count, since R writes the exact id 100000 as `1e+05`. */
export const isRounded = (cell: unknown): boolean => /^\d([.,]\d+)?E\+0?[1-9]\d$/i.test(textIn(cell))

/** pandas writes the whole numbers of a column with gaps as `17.0`, where the shop sends the id or phone number 17. */
export const withoutZeroFraction = (cell: unknown): unknown =>
  typeof cell === 'string' ? cell.replace(/^(\d+)\.0$/, '$1') : cell

/** Returns a warning for each of the columns that has rounded numbers. */
export function describeRoundedNumbers(
  rows: readonly { readonly place: string; readonly fields: Readonly<Record<string, unknown>> }[],
  columns: readonly string[],
): string[] {
  return [...new Set(columns)].flatMap(column => {
    const rounded = rows.filter(({ fields }) => isRounded(fields[column]))
    if (rounded.length === 0) return []
    return (
      `${rounded[0]!.place}: a spreadsheet has rounded the long numbers in '${column}'. ` +
      `Values left out: ${rounded.length}. Export the file again, and let the spreadsheet import that column as text.`
    )
  })
}
