/**
 * The command line of the generated edits. `--seeds 2000 --from 1` plays those seeds, and counts how the actors have
 * ended. `--lines` prints each story with the source of its builds.
 */
import { existsSync } from 'node:fs'
import { parseArgs } from 'node:util'
import '#test/support/distinct-clocks.ts'
import { playStory } from './story.ts'

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    from: { type: 'string', default: '1' },
    lines: { type: 'boolean', default: false },
  },
})
const [seeds, from] = [Number(values.seeds), Number(values.from)]
if (![seeds, from].every(one => Number.isSafeInteger(one) && one > 0))
  throw new Error('--seeds and --from: expected whole numbers above 0')

if (existsSync('/dev/shm')) process.env.TMPDIR ??= '/dev/shm'
const counts = new Map<string, number>()
let failures = 0
for (let seed = from; seed < from + seeds; seed++) {
  const { findings, endings, lines } = await playStory(seed)
  for (const ending of endings) counts.set(ending, (counts.get(ending) ?? 0) + 1)
  if (values.lines) console.log(lines.join('\n'))
  if (findings.length === 0) continue
  failures++
  console.error([`seed ${seed}:`, ...new Set(findings)].join('\n  '))
}
for (const ending of [...counts.keys()].sort())
  console.log(`${String(counts.get(ending)).padStart(6)} ${ending}`)
const { user, system } = process.cpuUsage()
console.log(
  `${seeds - failures} of ${seeds} stories end as the manual says; ${Math.round((user + system) / 1_000 / seeds)} ms of CPU for each`,
)
if (failures > 0) process.exitCode = 1
