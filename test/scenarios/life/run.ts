/**
 * The command line of the generated life. `--seeds 50 --from 1` plays those seeds, each for `--weeks` (52 by default).
 * `--kinds delay,field` draws the weeks only from those rows of weeks.ts.
 */
import { existsSync } from 'node:fs'
import { parseArgs } from 'node:util'
import '#test/support/distinct-clocks.ts'
import { playLife } from './play.ts'
import { WEEKS } from './weeks.ts'

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    from: { type: 'string', default: '1' },
    weeks: { type: 'string', default: '52' },
    kinds: { type: 'string' },
  },
})
const [seeds, from, length] = [values.seeds, values.from, values.weeks].map(Number) as [
  number,
  number,
  number,
]
if (![seeds, from, length].every(one => Number.isSafeInteger(one) && one > 0))
  throw new Error('--seeds, --from and --weeks: expected whole numbers above 0')
const kinds = values.kinds?.split(',')
if (kinds?.some(kind => !(kind in WEEKS))) throw new Error(`--kinds: expected some of ${Object.keys(WEEKS)}`)

if (existsSync('/dev/shm')) process.env.TMPDIR ??= '/dev/shm'
let failures = 0
for (let seed = from; seed < from + seeds; seed++) {
  const { weeks, bases, findings } = await playLife(seed, length, kinds)
  console.log(`seed ${seed}: ${bases} bases, ${findings.length} findings`)
  if (findings.length === 0) continue
  failures++
  console.error([`its weeks: ${weeks.join(', ')}`, ...findings.slice(0, 10)].join('\n  '))
}
const { user, system } = process.cpuUsage()
console.log(
  `${seeds - failures} of ${seeds} lives keep all promises; ${Math.round((user + system) / 1_000 / seeds)} ms of CPU for each`,
)
if (failures > 0) process.exitCode = 1
