/**
 * A program whose machine kills the process on one event. It sends that event between two harmless ones and prints the
 * outcome of each as a line of JSON. With the task `redrive` it redrives the first dead letter instead, with `fixed`
 * it does so with a fixed machine, and with `look` it does nothing; each then prints the remaining dead letters.
 */
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineMachine, PerdureError } from '#runtime/index.ts'
import { mortalCounter } from './faulty-machines.ts'

const [path = '', run = '', task = ''] = process.argv.slice(2)
const counter = defineMachine({
  machine: mortalCounter(() => task === 'fixed'),
  version: '1',
  create: () => undefined,
})
const runtime = await createRuntime({ actors: [counter], path })
if (task !== '') await redriveFirst(runtime as EmbeddedRuntime)

async function redriveFirst({ service, shard }: EmbeddedRuntime): Promise<never> {
  const letters = () => shard.journal.deadLetters(undefined, 10).map(({ id }) => id)
  const [letter] = letters()
  if (task !== 'look' && letter !== undefined) await service.resolveDeadLetter({ type: 'redrive', letter })
  await shard.host.whenIdle()
  const left = letters()
  await runtime.stop()
  process.stdout.write(`${JSON.stringify(left)}\n`)
  process.exit(0)
}
const send = (key: string, event: { type: 'ADD' } | { type: 'BOOM' }, id: string) =>
  runtime
    .actor(counter, key)
    .ask(event, { id })
    .then(
      applied => applied.snapshot.context.n as unknown,
      (error: unknown) => (error instanceof PerdureError ? error.code : String(error)),
    )
await send('poisoned', { type: 'ADD' }, 'first')
const answers = await Promise.all([
  send('before', { type: 'ADD' }, `before-${run}`),
  send('poisoned', { type: 'BOOM' }, 'boom'),
  send('after', { type: 'ADD' }, `after-${run}`),
])
const poisoned = await runtime.actor(counter, 'poisoned').ask({ type: 'ADD' }, { id: 'last' })
await runtime.stop()
process.stdout.write(`${JSON.stringify({ answers, lives: poisoned.snapshot.context.n })}\n`)
