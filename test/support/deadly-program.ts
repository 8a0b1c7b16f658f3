/**
 * A program with five activities: one kills the process on every attempt, the others are slow. It logs warnings about
 * suspects to stderr and, once all actors have ended or are suspended, prints their outcomes as a line of JSON.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { workerOf } from './engine-worker.ts'
import { until } from './until.ts'

const [path = '', how = ''] = process.argv.slice(2)

const ends: Record<string, () => void> = {
  exit: () => process.exit(7),
  abort: () => process.abort(),
  memory: () => {
    for (const held: unknown[] = []; ;) held.push(new Array(1_000_000).fill(held.length))
  },
}

const worker = workerOf(async ({ input }) => {
  await sleep(input === how ? 20 : 300)
  ends[String(input)]?.()
  return input
})
const runtime = await createRuntime({
  actors: [worker],
  path,
  logger: { warn: (facts: object) => console.error(JSON.stringify(facts)), error: console.error } as never,
})
const inputs = ['a', 'b', how, 'y', 'z']
await Promise.all(inputs.map(arg => runtime.actor(worker, arg).start({ arg }, { id: 'start' })))
const ended = await Promise.all(
  inputs.map(arg =>
    until(async () => {
      const { value, context } = (await runtime.actor(worker, arg).getSnapshot())!
      if (value !== 'working') return [arg, value, context.error?.code ?? context.result]
      const { record } = (runtime as EmbeddedRuntime).shard.journal.read(`worker/${arg}`)!
      return record.quarantine?.suspension && [arg, value, 'suspended']
    }),
  ),
)
await runtime.stop()
process.stdout.write(`${JSON.stringify(ended)}\n`)
