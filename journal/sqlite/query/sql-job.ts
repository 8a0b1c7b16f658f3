/** The part of `queryJournal` that runs in a thread. */
import { connect } from '../../files/database.js'
import { journalFiles } from '../../files/directory.js'

export interface SqlJob {
  readonly kind: 'sql'
  readonly directory: string
  readonly sql: string
  readonly parameters: readonly unknown[]
}

export type SqlResult = { readonly rows: unknown[] } | { readonly refused: string }

export function runSql({ directory, sql, parameters }: SqlJob): SqlResult {
  const db = connect(journalFiles(directory).journal, { readOnly: true, durability: 'normal' })
  try {
    const statement = db.prepare(sql)
    if (!statement.reader || !statement.readonly) return { refused: 'expected a statement that only reads' }
    const names = statement.columns().map(column => column.name)
    const repeated = names.find((name, index) => names.indexOf(name) < index)
    if (repeated !== undefined) return { refused: `two columns are named '${repeated}': rename one with AS` }
    if (names.includes('__proto__')) return { refused: "a column is named '__proto__': rename it with AS" }
    const rows = statement.safeIntegers().all(...Array.from(parameters, toBound)) as Record<string, unknown>[]
    // An integer stays a bigint only if a number would round it.
    for (const row of rows)
      for (const [name, value] of Object.entries(row))
        if (typeof value === 'bigint' && Number.isSafeInteger(Number(value))) row[name] = Number(value)
    return { rows }
  } catch (error) {
    const { code = 'SQLITE_ERROR', message } = error as NodeJS.ErrnoException
    if (!/^SQLITE_(ERROR|MISMATCH|TOOBIG)$/.test(code)) throw error
    return { refused: message }
  } finally {
    db.close()
  }
}

/** The driver binds every number as a float, so 42 would be compared with text as '42.0'. An object holds named parameters. */
function toBound(parameter: unknown): unknown {
  // These would be bound as NULL, which matches no row.
  if (parameter === undefined || Number.isNaN(parameter))
    throw new TypeError(`expected a value or null as a parameter, found ${parameter}`)
  if (Number.isSafeInteger(parameter)) return BigInt(parameter as number)
  if (Array.isArray(parameter)) return Array.from(parameter, toBound)
  if (!(parameter instanceof Object) || Object.getPrototypeOf(parameter) !== Object.prototype)
    return parameter
  return Object.fromEntries(Object.entries(parameter).map(([name, value]) => [name, toBound(value)]))
}
