/** Runs one order against a service whose calls a test can hold up, so that a stop meets a chosen step. */
import type { TestContext } from 'node:test'
import { defineWorkflow, NonRetryableError, type Step, step, type WorkflowSteps } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

type Incoming = { type: 'GO' } | { type: 'PAID'; cents: number }

export type OrderTools = WorkflowSteps<
  Record<never, never>,
  undefined,
  Incoming,
  object,
  { type: 'SHIPPED' }
> & {
  /** A call that reads its idempotency key, and returns `<what>-id`. */
  act(what: string): Step<string>
  /** A call that fails for good. */
  fail(what: string): Step<never>
}

export type OrderBody = (tools: OrderTools) => Step<unknown>

export interface OrderOptions {
  /** The calls that fail, and are retried, until `repair`. */
  readonly down?: readonly string[]
  /** The call whose attempts run until `answer`. */
  readonly slow?: string
  readonly unhandled?: 'ignore' | 'record'
  readonly format?: () => number
}

/** Resolves when the slow call has begun, or else when the order waits. */
export async function startOrder(t: TestContext, body: OrderBody, options: OrderOptions = {}) {
  const { slow, unhandled, format } = options
  const down = new Set(options.down)
  const done: string[] = []
  const logs: string[] = []
  const [began, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const act = (what: string) =>
    step(what, async ({ idempotencyKey: _ }) => {
      if (down.has(what)) throw new Error('status 503')
      if (what === slow) {
        began.resolve()
        await answered.promise
      }
      done.push(what)
      return `${what}-id`
    })
  const fail = (what: string) => step(what, () => Promise.reject(new NonRetryableError(`${what} has failed`)))
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as Incoming },
    ...(unhandled && { unhandled }),
    *run(tools) {
      return yield* body(Object.assign(Object.create(tools), { act, fail }))
    },
  })
  const note = (_: unknown, message?: string) => void logs.push(String(message))
  const runtime = new VirtualTimeRuntime({
    actors: [order],
    logger: { warn: note, error: note },
    ...(format && { format }),
  })
  t.after(() => runtime.stop())
  const run = runtime.actor(order, 'o')
  await run.start()
  await (slow === undefined ? runtime.advance(0) : began.promise)

  /** Returns the status after an hour. For a failed run it is the message of its error. */
  async function status(): Promise<string> {
    await runtime.advance('1h')
    const { status, error } = (await run.getSnapshot())!
    return status === 'error' ? Object(error).message : status
  }
  /** The problems other than the order's own failure, as kind and activity. */
  async function problems(): Promise<string[]> {
    const all = await runtime.problems()
    return all.filter(({ kind }) => kind !== 'failed').map(({ kind, activity }) => `${kind} ${activity}`)
  }
  return { runtime, run, done, logs, status, problems, repair: () => down.clear(), answer: answered.resolve }
}
