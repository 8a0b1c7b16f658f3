/** Starts, wakes and ends workflows. Arguments: the data directory, their number, and the kilobytes of each input. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { createRuntime, defineWorkflow } from '#runtime/index.ts'

const AT_ONCE = 50
const [path, count, kilobytes] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])]
const LINES = kilobytes / 5

const linesOf = (order: number) =>
  Array.from({ length: LINES }, (_, line) => ({
    sku: `${order}-${line}`,
    title: `Article ${line} of the order ${order}`.padEnd(5_120, ', in blue'),
    cents: line,
    count: 1,
  }))

const order = defineWorkflow({
  type: 'order',
  version: '1',
  events: { PAID: z.object({}) },
  *run({ receive }, lines: ReturnType<typeof linesOf>) {
    yield* receive('PAID')
    return lines.at(-1)?.sku
  },
})

async function forAll(work: (number: number) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < count; first += AT_ONCE)
    await Promise.all(Array.from({ length: AT_ONCE }, (_, offset) => work(first + offset)))
}

const runtime = await createRuntime({ actors: [order], path })
await forAll(number => runtime.actor(order, `o-${number}`).start(linesOf(number)))
await forAll(async number => {
  const actor = runtime.actor(order, `o-${number}`)
  await actor.send({ type: 'PAID' })
  assert.equal(await actor.output(), `${number}-${LINES - 1}`)
})
const done = await runtime.count(order, { status: 'done' })
await runtime.stop()
console.log(JSON.stringify({ done, residentMegabytesMax: Math.round(process.resourceUsage().maxRSS / 1024) }))
