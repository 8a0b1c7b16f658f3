/** One process of a rolling upgrade, on the build of Perdure that it is given. It reports what it sees to its parent (run.ts). */
import { setTimeout as pause } from 'node:timers/promises'
import type * as Perdure from '#runtime/index.ts'
import { BOOKING_EVENTS, defineBooking } from './booking.ts'

export interface Setup {
  /** URL of the package's main module. */
  readonly build: string
  readonly servers: string
  readonly role: 'member' | 'client' | 'worker' | 'consumer' | 'guest' | 'cashier'
  /** Whether `build` is this one, and not the release. */
  readonly isNew: boolean
  /** A member's directory, or a consumer's group. */
  readonly name: string
  /** Whether the booking's definition has `defer`. */
  readonly defers: boolean
}

export type Report =
  | { readonly kind: 'ready' }
  | { readonly kind: 'acknowledged'; readonly order: string }
  | { readonly kind: 'booked'; readonly booking: string; readonly held: number }
  | { readonly kind: 'counted'; readonly count: number | undefined }
  | {
      readonly kind: 'effect'
      readonly by: string
      readonly order: string
      readonly text: string
      readonly key: string
    }

/** These begin on the release, and are still charging when `defer` is deployed. */
const OLD_BOOKINGS = 20
/** The pause between two orders of a lane. A heavier load only slows the starts of the members beside it. */
const ORDER_PAUSE_MS = 400

const { build, isNew, servers, role, name, defers } = JSON.parse(process.argv[2] ?? '') as Setup
const perdure = (await import(build)) as typeof Perdure
const { activity, connect, createRuntime, createWorker, defineStore, defineWorkflow } = perdure
const report = (message: Report) =>
  new Promise(resolve => process.send?.({ ...message, at: Number(process.hrtime.bigint()) }, resolve))
let isStopping = false
const stopped = new Promise(resolve => process.once('message', resolve)).then(() => {
  isStopping = true
})
process.once('disconnect', () => process.exit(1))

const charge = activity(
  async ({ input, actor, idempotencyKey }: Perdure.ActivityArguments<Blob>) => {
    await report({
      kind: 'effect',
      by: 'worker',
      order: actor.key,
      text: await input.text(),
      key: idempotencyKey,
    })
    return new Blob([`invoice ${actor.key}`])
  },
  { queue: 'pay' },
)
const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { charge },
  types: { emitted: {} as { type: 'filed'; file: Blob } },
  *run({ charge, emit }, basket: Blob) {
    emit({ type: 'filed', file: basket })
    emit({ type: 'filed', file: yield* charge(basket) })
  },
})
const counter = defineStore({
  type: 'counter',
  version: '1',
  create: () => undefined,
  store: { context: { count: 0 }, on: { add: ({ count }: { count: number }) => ({ count: count + 1 }) } },
})
const { booking, bill } = await defineBooking(build, defers, ({ input, actor, idempotencyKey }) =>
  report({ kind: 'effect', by: 'cashier', order: actor.key, text: input, key: idempotencyKey }),
)
const actors = [order, counter, booking]

async function repeated<Reply>(request: () => Promise<Reply>): Promise<Reply> {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (!['Unavailable', 'Timeout'].includes((error as Perdure.PerdureError).code)) throw error
      await pause(100)
    }
  }
}

async function load(client: Perdure.Client, lane: string): Promise<void> {
  for (let number = 0; !isStopping; number++) {
    const id = `${lane}-${number}`
    await repeated(() => client.actor(order, id).start(new Blob([`basket ${id}`]), { id }))
    await repeated(() => client.actor(counter, lane).send({ type: 'add' }, { id }))
    await report({ kind: 'acknowledged', order: id })
    await pause(ORDER_PAUSE_MS)
  }
  await report({ kind: 'counted', count: (await client.actor(counter, lane).getSnapshot())?.context.count })
}

/** Sends each booking all its events at once, and then again under their ids. */
async function book(client: Perdure.Client): Promise<void> {
  for (let number = 0; !isStopping || number < OLD_BOOKINGS; number++) {
    const handle = client.actor(booking, `b-${number}`)
    await repeated(() => handle.start())
    let held = 0
    for (const [index, event] of [...BOOKING_EVENTS.entries(), ...BOOKING_EVENTS.entries()]) {
      const receipt = await repeated(() => handle.send(event, { id: `event-${index}` }))
      if (receipt.held && !receipt.duplicate) held++
    }
    await report({ kind: 'booked', booking: `b-${number}`, held })
    await pause(100)
  }
}

async function consume(
  client: Perdure.Client,
  group: string,
  options: Perdure.ConsumerOptions = {},
): Promise<void> {
  const consumer = (await client.consumerGroup(group, order)).consume(
    async ({ event, key, idempotencyKey }) =>
      report({ kind: 'effect', by: group, order: key, text: await event.file.text(), key: idempotencyKey }),
    options,
  )
  void consumer.closed.then(error => error && Promise.reject(error))
}

/** Resolves with a function that stops it. */
async function start(): Promise<() => Promise<unknown>> {
  if (role === 'member') {
    // With frequent checkpoints, a member of the release starts from those of this build.
    const limits = {
      formatWaitMs: 2_000,
      checkpointEntriesMin: 100,
      checkpointEntriesPerActor: 1,
      checkpointCheckMs: 2_000,
    }
    const runtime = await createRuntime({
      actors,
      path: name,
      limits,
      queues: 'elsewhere',
      cluster: { servers, shards: 4 },
    })
    while (!(await runtime.fetch(new Request('http://localhost/readyz'))).ok) await pause(100)
    if (isNew) await consume(runtime, 'local', { local: true })
    return () => runtime.stop()
  }
  if (role === 'worker' || role === 'cashier') {
    const worker = await (role === 'worker'
      ? createWorker({ servers, queue: 'pay', activities: { charge } })
      : createWorker({ servers, queue: 'bills', activities: { bill } }))
    return () => worker.stop()
  }
  const client = await connect({ actors, servers })
  const lanes = role === 'client' ? ['a', 'b', 'c', 'd'].map(lane => load(client, lane)) : []
  if (role === 'client')
    for (let number = 0; number < OLD_BOOKINGS; number++)
      await repeated(() => client.actor(booking, `b-${number}`).start())
  if (role === 'guest') lanes.push(book(client))
  if (role === 'consumer') await consume(client, name)
  return () => Promise.all(lanes).then(() => client.close())
}

const stop = await start()
await report({ kind: 'ready' })
await stopped
await stop()
process.exit(0)
