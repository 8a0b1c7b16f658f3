/**
 * Inserts rows with few statements. Each statement costs as much as a row or two: SQLite opens its cursors, and copies
 * every page that it changes in case it has to be undone.
 */
import type { Connection, Statement } from '../../files/database.ts'

export const GROUP_ROWS_MAX = 32
/**
 * The numbers of rows that one statement may insert. They are few, since each journal compiles a statement for each.
 */
const GROUP_SIZES = [GROUP_ROWS_MAX, 6, 1]

export class GroupedInsert {
  readonly #db: Connection
  readonly #row: string
  readonly #columns: number
  readonly #sqlOf: (rows: string) => string
  /** By number of rows. */
  readonly #statements: (Statement | undefined)[] = []

  /** @param row the SQL of one row's values. @param sqlOf the statement for a list of them. */
  constructor(db: Connection, row: string, sqlOf: (rows: string) => string) {
    this.#db = db
    this.#row = row
    this.#columns = row.split('?').length - 1
    this.#sqlOf = sqlOf
  }

  /** Returns the rows of a `RETURNING` clause, in any order. @param values of all rows, one row after the other. */
  run(values: readonly unknown[]): unknown[][] {
    const returned: unknown[][] = []
    let at = 0
    for (const rows of GROUP_SIZES)
      for (const length = rows * this.#columns; at + length <= values.length; at += length) {
        const statement = this.#statement(rows)
        // Arguments are bound faster than the items of an array.
        const group = values.slice(at, at + length)
        if (statement.reader) returned.push(...(statement.raw().all(...group) as unknown[][]))
        else statement.run(...group)
      }
    return returned
  }

  #statement(rows: number): Statement {
    this.#statements[rows] ??= this.#db.prepare(this.#sqlOf(new Array(rows).fill(this.#row).join(', ')))
    return this.#statements[rows]
  }
}
