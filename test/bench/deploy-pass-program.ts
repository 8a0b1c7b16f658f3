/**
 * The process of the pass bench: `node deploy-pass-program.ts JOB DIR ACTORS VERDICTS_PER_SECOND SECONDS`. The job
 * `build` starts the runs, `untilKill` deploys the edit and reports when the pass is halfway, and `afterKill` completes
 * the pass. Each job prints one line of JSON, and is then killed.
 */

import { createRuntime, defineWorkflow } from 'perdure'
import { instantServices } from '#apps/demo/instant-services.ts'
import { generatePurchases } from '#apps/demo/purchases.ts'
import { atRate, sendAndAwaitVerdict, verdictActors } from '#apps/demo/verdict-time.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { Line } from './bench.ts'
import { inFlight } from './in-flight.ts'
import { Latencies, round } from './statistics.ts'

const AT_ONCE = 500
/** The first verdicts of a process are slow with or without the pass, so their times are left out. */
const WARM_UP_SECONDS = 2

const [job = '', path = '', ...numbers] = process.argv.slice(2)
const [actors = 0, perSecond = 0, seconds = 0] = numbers.map(Number)
const APPROVAL = job === 'build' ? {} : { timeoutMs: 30 * 86_400_000 }
const approval = defineWorkflow({
  type: 'approval',
  version: '1',
  types: { events: {} as { type: 'APPROVE' } },
  *run({ receive }) {
    yield* receive('APPROVE', APPROVAL)
  },
})
const runtime = await createRuntime({ actors: [approval, ...verdictActors], services: instantServices, path })
const { host, journal } = (runtime as EmbeddedRuntime).shard
let secondsRun = 0

if (job === 'build') {
  const start = (n: number) => runtime.actor(approval, `a-${n}`).start()
  await inFlight(actors, AT_ONCE, start, share => process.stderr.write(`· pass: ${share} built\n`))
  await runtime.stop()
  print({})
} else if (job === 'untilKill') {
  print(await decideUntil(() => (host.deployPass.view()?.visited ?? actors) >= actors / 2))
} else {
  const afterKill = await decideUntil(() => host.deployPass.view() === undefined)
  const endsAt = secondsRun + seconds
  const afterwards = await decideUntil(() => secondsRun >= endsAt)
  print({ afterKill, afterwards: { ...afterwards, withoutTimer: countWithoutTimer() } })
}

function print(figures: object): void {
  process.stdout.write(`${JSON.stringify(figures)}\n`)
  // The bench kills this process, which must not end before that.
  setInterval(() => {}, 1_000)
}

/** Decides purchases, one second's worth at a time. */
async function decideUntil(isOver: () => boolean): Promise<Line> {
  const decide = sendAndAwaitVerdict.bind(undefined, runtime)
  const [began, cpuBefore, latencies] = [performance.now(), process.cpuUsage(), new Latencies()]
  let verdicts = 0
  do {
    const prefix = `${job}-${secondsRun}`
    const purchases = generatePurchases(perSecond, secondsRun + 1).map((purchase, index) => ({
      ...purchase,
      orderId: `${prefix}-${index}`,
    }))
    const times = await atRate(purchases, perSecond, decide)
    verdicts += purchases.length
    if (++secondsRun > WARM_UP_SECONDS) for (const ms of times) latencies.note(ms)
  } while (!isOver())
  const { user, system } = process.cpuUsage(cpuBefore)
  return {
    seconds: round((performance.now() - began) / 1_000),
    cpuSeconds: round((user + system) / 1e6),
    rssMaxMb: Math.round(process.resourceUsage().maxRSS / 1_024),
    verdicts,
    verdictP50Ms: latencies.percentile(50),
    verdictP99Ms: latencies.percentile(99),
  }
}

function countWithoutTimer(): number {
  let count = 0
  for (let n = 0; n < actors; n++) if (journal.read(`approval/a-${n}`)?.record.timers.length !== 1) count++
  return count
}
