/**
 * Fills a small disk, frees as much as the error asks for, and then continues or erases: `node small-disk-program.ts GOAL`.
 * The preloaded library limits the directory DATA to the bytes in the file QUOTA.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { directoryBytes } from '#journal/files/directory.ts'
import { createRuntime } from '#runtime/index.ts'
import { noise } from './journal-commits.ts'
import { person } from './note-taker.ts'
import { until } from './until.ts'

const { DATA: path, QUOTA: quota } = process.env as { DATA: string; QUOTA: string }
const runtime = await createRuntime({
  actors: [person],
  path,
  control: false,
  limits: { journalFullRetryMs: 20 },
  logger: { warn() {}, error() {} },
})
let sent = 0
const send = () => runtime.actor(person, `p-${sent++}`).send({ type: 'NOTE', text: noise(20_000) })

writeFileSync(quota, '20000000')
let message: string | undefined
while (message === undefined)
  for (const result of await Promise.allSettled(Array.from({ length: 8 }, send)))
    if (result.status === 'rejected') message = (result.reason as Error).message

const amounts = /Free (\d+) MB to continue, or (\d+) MB to erase or compact/.exec(message)
assert.ok(amounts !== null, message)
const erases = process.argv[2] === 'erase'
writeFileSync(quota, String(directoryBytes(path) + Number(amounts[erases ? 2 : 1]) * 1_000_000))
await until(send)
for (let count = 0; count < 8; count++) await send()
if (erases) {
  assert.deepEqual(await runtime.actor(person, 'p-0').erase(), { existed: true })
  await runtime.compact()
}
await runtime.stop()
