/**
 * A process of an application with an outbox: `runtime TABLE OPTIONS` delivers it, and `writer TABLE NUMBER COUNT` runs every third of COUNT
 * transactions. A writer logs each event in the same transaction, with the events of its actor that it could see before it was written.
 */
import pg from 'pg'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { add, list, OWNER } from './outbox-actors.ts'

const KEYS = 20
const WRITERS = 3

const [role, table, first = '', count] = process.argv.slice(2)
const pool = new pg.Pool()
const outbox = await postgresOutbox(pool, { table })

if (role === 'runtime') {
  const logger = { info() {}, warn() {}, error() {} }
  await createRuntime({ actors: [list], outbox, logger, ...JSON.parse(first) })
  console.log('ready')
} else {
  console.log('ready')
  let endLate: (() => Promise<void>) | undefined
  for (let number = Number(first), turn = 0; number < Number(count); number += WRITERS, turn++) {
    const end = await write(number, turn % 3 === 0 ? 'ROLLBACK' : 'COMMIT')
    // Every tenth stays open while nine later ones end.
    if (turn % 10 > 0) await end()
    else {
      await endLate?.()
      endLate = end
    }
  }
  await endLate?.()
  await pool.end()
}

/** Returns a function that ends the transaction. */
async function write(number: number, end: string): Promise<() => Promise<void>> {
  const client = await pool.connect()
  await client.query('BEGIN')
  for (const [index, key] of [number % KEYS, (number >> 3) % KEYS, number % KEYS]
    .slice(0, 2 + (number % 2))
    .entries()) {
    const item = number * 10 + index
    const seen = `ARRAY(SELECT item FROM ${table}_log WHERE key = $1)`
    await client.query(`INSERT INTO ${table}_log (key, item, seen) VALUES ($1, $2, ${seen})`, [key, item])
    await outbox.in(client).actor(list, `${key}`).send(add(item), { start: OWNER })
  }
  if (number % 50 === 0) await outbox.in(client).actor(list, `missing-${number}`).send(add(0))
  return async () => {
    await client.query(end)
    client.release()
  }
}
