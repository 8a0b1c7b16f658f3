/**
 * The ledger's command line. `--seeds 1000 --from 1` plays those seeds, and prints each that fails in its shrunk form, or with
 * `--no-shrink` in full. `--cluster` plays them on a cluster. `--every 30` takes only every 30th. `--lines` prints what happens in each.
 * `--timeout` is how many milliseconds a run on the real clock has to finish.
 */
import { existsSync } from 'node:fs'
import { parseArgs } from 'node:util'
import '#test/support/distinct-clocks.ts'
import { playSeed } from './seeds.ts'

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1000' },
    from: { type: 'string', default: '1' },
    every: { type: 'string', default: '1' },
    timeout: { type: 'string' },
    cluster: { type: 'boolean', default: false },
    lines: { type: 'boolean', default: false },
    'no-shrink': { type: 'boolean', default: false },
  },
})
const [seeds, from, every] = [values.seeds, values.from, values.every].map(Number) as [number, number, number]
if (![seeds, from, every].every(one => Number.isSafeInteger(one) && one > 0))
  throw new Error('--seeds, --from and --every: expected whole numbers above 0')

if (existsSync('/dev/shm')) process.env.TMPDIR ??= '/dev/shm'
const options = {
  onCluster: values.cluster,
  shrinks: !values['no-shrink'],
  ...(values.timeout && { timeoutMs: Number(values.timeout) }),
}
let failures = 0
for (let count = 0; count < seeds; count++) {
  const seed = from + count * every
  const { lines, failure } = await playSeed(seed, options)
  if (values.lines) console.log([`seed ${seed}`, ...lines].join('\n  '))
  if (failure === undefined) continue
  failures++
  console.error(failure)
}
const { user, system } = process.cpuUsage()
console.log(
  `${seeds - failures} of ${seeds} seeds agree; ${Math.round((user + system) / 1_000 / seeds)} ms of CPU for each`,
)
if (failures > 0) process.exitCode = 1
