/**
 * The command line of the generated chats. `--seeds 2000 --from 1` plays those seeds, and prints the first failure of
 * each kind in its shrunk form. `--life JSON` plays one life, and prints its requests.
 */
import { parseArgs } from 'node:util'
import { generateLife, shrinkLife } from './life.ts'
import { playLife } from './play.ts'

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '2000' },
    from: { type: 'string', default: '1' },
    life: { type: 'string' },
  },
})

async function playSeeds(from: number, count: number): Promise<number> {
  const reported = new Set<string>()
  const exempted = new Map<string, number>()
  let [failed, requests] = [0, 0]
  for (let seed = from; seed < from + count; seed++) {
    const verdict = await playLife(generateLife(seed))
    requests += verdict.requests
    for (const exemption of verdict.exemptions) exempted.set(exemption, (exempted.get(exemption) ?? 0) + 1)
    if (verdict.failures.size > 0) failed++
    for (const [property, how] of verdict.failures) {
      const failure = `${property}: ${how}`
      console.error(`seed ${seed} breaks ${failure}`)
      if (reported.has(failure)) continue
      reported.add(failure)
      const shrunk = await shrinkLife(generateLife(seed), async life =>
        (await playLife(life)).failures.has(property),
      )
      console.error(`  --life '${JSON.stringify(shrunk)}'`)
    }
  }
  for (const [exemption, lives] of exempted) console.log(`exempt in ${lives} lives: ${exemption}`)
  console.log(`${count - failed} of ${count} lives keep all properties, with ${requests} requests`)
  return failed
}

const [from, count] = [Number(values.from), Number(values.seeds)]
if (![from, count].every(number => Number.isSafeInteger(number) && number > 0))
  throw new Error('--seeds and --from: expected whole numbers above 0')
const failed =
  values.life === undefined
    ? await playSeeds(from, count)
    : (await playLife(JSON.parse(values.life), console.log)).failures.size
if (failed > 0) process.exitCode = 1
