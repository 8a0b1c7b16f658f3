/** Runs one workflow against a service that notes what it has done, and refuses what a test tells it to. */
import type { TestContext } from 'node:test'
import {
  defineWorkflow,
  NonRetryableError,
  type Step,
  saga,
  step,
  undo,
  type WorkflowSteps,
} from '#runtime/index.ts'
import type { TestRuntimeOptions } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { getJson } from './retry-fixture.ts'

type Order = { type: 'ORDER'; item: string }

export type ShopTools = WorkflowSteps<Record<never, never>, undefined, Order, object, never> & {
  act(what: string): Step<void>
  /** Adds the compensation `undo <what>`, and then acts. */
  take(what: string): Step<void>
}

interface ShopOptions extends Omit<TestRuntimeOptions, 'actors'> {
  readonly refuses?: readonly string[]
  /** Whether the workflow runs as the child of one that only waits for it. */
  readonly isChild?: boolean
}

/** Resolves a minute after the workflow's start. */
export async function sagaShop(
  t: TestContext,
  body: (tools: ShopTools) => Step<unknown>,
  { refuses, isChild, ...options }: ShopOptions = {},
) {
  const refused = new Set(refuses)
  const done: string[] = []
  const logs: string[] = []
  const keys = new Map<string, string[]>()
  const act = (what: string) =>
    step(
      'act',
      ({ idempotencyKey }) => {
        keys.set(what, [...(keys.get(what) ?? []), idempotencyKey])
        if (refused.has(what)) throw new NonRetryableError(`${what} is refused`)
        done.push(what)
      },
      { input: what, retry: { pauseAfterMs: '23h' } },
    )
  function* take(what: string) {
    yield* undo(() => act(`undo ${what}`))
    yield* act(what)
  }
  const types = { events: {} as Order }
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types,
    *run(tools) {
      return yield* body(Object.assign(Object.create(tools), { act, take }))
    },
  })
  const parent = defineWorkflow({
    type: 'parent',
    version: '1',
    types,
    actors: { order },
    *run({ order }) {
      return yield* order()
    },
  })
  const note = (_: unknown, message?: string) => void logs.push(String(message))
  const runtime = new VirtualTimeRuntime({
    actors: [order, parent],
    logger: { warn: note, error: note },
    ...options,
  })
  t.after(() => runtime.stop())
  const root = isChild ? parent : order
  const run = runtime.actor(root, 'o')
  await run.start()
  await runtime.advance('1m')
  /** After another minute. For a failed run it is the name of its error. */
  async function status(): Promise<string> {
    await runtime.advance('1m')
    const { status, error } = (await run.getSnapshot())!
    return status === 'error' ? Object(error).name : status
  }
  async function problems(): Promise<string[]> {
    const { problems } = await getJson(runtime, '/problems')
    return problems.map(({ kind, activity, name }: Record<string, string>) => `${kind} ${activity} ${name}`)
  }
  return { runtime, run, root, done, keys, logs, refused, status, problems }
}

/** A saga whose error is returned. */
export function* caught(body: () => Step<unknown>): Step<unknown> {
  try {
    return yield* saga(body)
  } catch (error) {
    return (error as Error).message
  }
}
