/** The code of the generated life's service, as a function of the edits that have been deployed so far. */
import { MockLanguageModelV4 } from 'ai/test'
import { assign, createMachine, emit } from 'xstate'
import { defineAgent } from '#machines/agent/index.ts'
import {
  type AnyDefinition,
  defineMachine,
  defineStore,
  defineWorkflow,
  NonRetryableError,
  step,
} from '#runtime/index.ts'

export const DAY = 86_400_000
/** The `retainMs` of every type. */
export const RETAIN_MS = 14 * DAY

export type Keep = { readonly entries?: number; readonly ms?: number }

/** How often each kind of edit was made, and the range of the versions that are listed. */
export const FIRST_CODE = {
  transition: 0,
  delay: 0,
  timer: 0,
  handler: 0,
  constant: 0,
  field: 0,
  attribute: 0,
  version: 1,
  oldest: 1,
}
export type Code = typeof FIRST_CODE

/** The other service, which the workflow `loop` calls. */
export interface Outside {
  isDown: boolean
}

export type Types = Record<'device' | 'tally' | 'loop' | 'agent' | 'order' | 'report', AnyDefinition>

export function definitionsOf(code: Code, keep: Keep, outside: Outside): Types {
  const lasting = { create: () => undefined, keep, retainMs: RETAIN_MS, rememberIdsMs: DAY }
  const brief = { version: '1', retainMs: RETAIN_MS, rememberIdsMs: DAY }
  const attributes = () => ({ [`label${code.attribute}`]: 'x' })
  const migrate = (old: object) => old
  return {
    device: versioned(code, { migrate }, options =>
      defineMachine({ ...lasting, ...options, attributes, machine: deviceMachine(code) } as never),
    ),
    tally: versioned(code, { migrate }, options =>
      defineStore({ ...lasting, ...options, attributes, type: 'tally', store: tallyStore(code) } as never),
    ),
    loop: versioned(code, {}, options => loopWorkflow(code, outside, { ...lasting, ...options })),
    agent: defineAgent({ type: 'agent', version: '1', model, keep, instructions: `Rule ${code.handler}.` }),
    order: defineMachine({ ...brief, attributes, machine: orderMachine(code) } as never),
    report: defineWorkflow({ ...brief, type: 'report', *run() {} }),
  }
}

/** The context of an actor of one of these types, whose snapshots TypeScript does not know. */
export function contextIn(snapshot: object | undefined): unknown {
  return (snapshot as { readonly context: unknown }).context
}

/** Defines the newest version, with the older ones that are still listed. */
function versioned(code: Code, ofNewest: object, define: (options: object) => AnyDefinition): AnyDefinition {
  const previous = Array.from({ length: code.version - code.oldest }, (_, n) =>
    define({ version: `${code.oldest + n}` }),
  )
  return define({ version: `${code.version}`, previous, ...ofNewest })
}

function times<Value>(count: number, make: (n: number) => [string, Value]): Record<string, Value> {
  return Object.fromEntries(Array.from({ length: count }, (_, n) => make(n)))
}

const contextOf = (code: Code) => ({ total: 0, ...times(code.field, n => [`field${n}`, 0]) })

type Total = { readonly total: number }
type WithFile = { readonly event: { readonly type: string; readonly file?: Blob } }

/** The handlers have different source texts, so a fingerprint sees that edit. It does not see the edit of `constant`. */
function deviceMachine({ constant, ...code }: Code) {
  const handlers = [
    ({ context }: { context: Total }) => ({ total: context.total + 1 + constant }),
    ({ context }: { context: Total }) => ({ total: context.total + 2 + constant }),
    ({ context }: { context: Total }) => ({ total: context.total + 3 + constant }),
  ]
  return createMachine({
    id: 'device',
    context: { ...contextOf({ constant, ...code }), manual: undefined, photo: undefined },
    initial: 'online',
    on: {
      PING: { target: '.online', actions: assign(handlers[code.handler % handlers.length]!) },
      MANUAL: { actions: assign(({ event }: WithFile) => ({ manual: event.file })) },
      PHOTO: { actions: assign(({ event }: WithFile) => ({ photo: event.file })) },
      ...times(code.transition, n => [`FAULT_${n}`, `.faulted${n}`]),
    },
    states: {
      online: { after: { [DAY / 2 + code.delay * 60_000]: 'offline' } },
      offline: code.timer === 0 ? {} : { after: { [40 * DAY]: 'online' } },
      ...times(code.transition, n => [`faulted${n}`, {}]),
    },
  } as never)
}

function tallyStore(code: Code) {
  const { constant } = code
  const handlers = [
    (context: Total) => ({ ...context, total: context.total + 1 + constant }),
    (context: Total) => ({ ...context, total: context.total + 2 + constant }),
    (context: Total) => ({ ...context, total: context.total + 3 + constant }),
  ]
  const unused = times(code.transition, n => [`RESET_${n}`, (same: Total) => same])
  return { context: contextOf(code), on: { PING: handlers[code.handler % handlers.length], ...unused } }
}

function loopWorkflow(code: Code, outside: Outside, options: object): AnyDefinition {
  return defineWorkflow({
    type: 'loop',
    version: '1',
    ...options,
    types: { events: {} as { type: 'PING' } },
    *run({ receive, continueAsNew }) {
      yield* receive('PING', { timeoutMs: 30 * DAY + code.delay * 60_000 })
      yield* step('sync', async () => {
        if (outside.isDown) throw new NonRetryableError('the other service is down')
      })
      yield* continueAsNew(undefined)
    },
  })
}

const packing = createMachine({
  initial: 'open',
  states: { open: { after: { 3600000: 'packed' } }, packed: { type: 'final' } },
})

/** An order has a child and a blob, publishes an event, and ends after an hour. */
function orderMachine(code: Code) {
  return createMachine({
    id: 'order',
    context: ({ input }: { input: object }) => ({ ...contextOf(code), ...input }),
    initial: 'packing',
    states: {
      packing: { invoke: { src: 'packing', onDone: 'shipped' } },
      shipped: { type: 'final', entry: emit({ type: 'shipped' }) },
    },
  } as never).provide({ actors: { packing } } as never)
}

const usage = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
}

const model: MockLanguageModelV4 = new MockLanguageModelV4({
  doStream: async () => ({
    stream: new ReadableStream({
      start(stream) {
        // The mock would keep each call's whole conversation, for all lives of this process.
        model.doStreamCalls.length = 0
        stream.enqueue({ type: 'text-start', id: '1' })
        stream.enqueue({ type: 'text-delta', id: '1', delta: 'Noted.' })
        stream.enqueue({ type: 'text-end', id: '1' })
        stream.enqueue({ type: 'finish', finishReason: { unified: 'stop', raw: undefined }, usage })
        stream.close()
      },
    }),
  }),
})
