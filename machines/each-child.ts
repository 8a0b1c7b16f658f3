/**
 * `each` for machines and workflows: a machine that starts a child for each item, a limited number at once, and ends when
 * all have ended. So each child has its own record, history and address: `order/o-1/<id of the invocation>/<index>`.
 */
import { type AnyActorLogic, type AnyStateMachine, assign, enqueueActions, setup, stopChild } from 'xstate'
import { toErrorValue } from '../actors/codec.js'
import type { Effect } from '../actors/effect.js'
import { type ActorLogic, isCancellable, type Source } from '../actors/logic.js'
import { rememberMachine } from './machine-of.js'
import { sourceStructure, withStructure } from './source-tag.js'

interface Context {
  readonly concurrency: number
  /** Inputs of the children that are not started yet, in reverse order. */
  readonly waiting: readonly unknown[]
  readonly started: number
  readonly ended: number
  /** By index; null until the child has ended. */
  readonly results: readonly (PromiseSettledResult<unknown> | null)[]
  readonly isCancelled?: true
}

const CANCEL = 'each.cancel'
const NO_RESULT = { status: 'fulfilled', value: undefined } as const

interface Ended {
  readonly type: string
  readonly actorId: string
  readonly output?: unknown
  readonly error?: unknown
}

/** @param structure the value that is hashed into the fingerprint of a machine that invokes it */
export function eachChild(child: AnyActorLogic, concurrency: number, structure: object): AnyStateMachine {
  const machine = setup({
    types: { context: {} as Context, input: {} as readonly unknown[], events: {} as Ended },
    actors: { item: child },
    actions: {
      /** Starts further children, up to the limit. */
      start: enqueueActions(({ context, enqueue }) => {
        const { started, ended, waiting } = context
        const count = Math.min(context.concurrency - (started - ended), waiting.length)
        if (count <= 0) return
        for (let index = 0; index < count; index++) {
          const input = waiting[waiting.length - 1 - index]
          enqueue.spawnChild('item', { id: String(started + index), input } as never)
        }
        enqueue.assign({ started: started + count, waiting: waiting.slice(0, waiting.length - count) })
      }),
      /** Leaves only the running children to wait for. */
      cancel: assign(({ context: { results, started } }) => ({
        isCancelled: true as const,
        waiting: [],
        results: results.slice(0, started).map(result => result && NO_RESULT),
      })),
      /** XState keeps a child that has ended until it is stopped. */
      forget: stopChild(({ event }) => event.actorId),
      succeed: assign(({ context, event }) =>
        ended(context, event, { status: 'fulfilled', value: event.output }),
      ),
      fail: assign(({ context, event }) =>
        ended(context, event, { status: 'rejected', reason: event.error }),
      ),
    },
  }).createMachine({
    id: 'each',
    context: ({ input }) => {
      if (!Array.isArray(input)) throw new Error(`each expects an array as its input, found ${typeof input}`)
      return {
        concurrency,
        waiting: input.toReversed(),
        started: 0,
        ended: 0,
        results: input.map(() => null),
      }
    },
    initial: 'working',
    states: {
      working: {
        entry: 'start',
        always: { guard: ({ context }) => context.ended === context.results.length, target: 'done' },
        on: {
          [CANCEL]: { actions: 'cancel' },
          'xstate.done.actor.*': { actions: ['succeed', 'forget', 'start'] },
          'xstate.error.actor.*': {
            // The error of a clean-up comes without an id, and ends the machine.
            guard: ({ context, event }) => context.isCancelled !== true || event.actorId !== '',
            actions: ['fail', 'forget', 'start'],
          },
        },
      },
      done: { type: 'final' },
    },
    output: ({ context }) => context.results,
  })
  return withStructure(machine, structure)
}

/**
 * Lets a workflow wait for the clean-up of the items of an `each` that it stops: the machine asks its children to end, and
 * ends after them, with the error of a clean-up if one failed. Returns other sources as they are.
 */
export function withCleanUp(actor: AnyActorLogic, source: Source): Source {
  const structure: { kind?: unknown } | undefined = sourceStructure(actor)
  if (source.kind !== 'child' || structure?.kind !== 'each') return source
  const { logic } = source
  const item = logic.source('item')
  if (item?.kind !== 'child' || !isCancellable(item)) return source
  const contextOf = (state: unknown) => logic.snapshot(state).context as Context | undefined
  const isCancelled = (state: unknown) => contextOf(state)?.isCancelled === true
  const cancellable: ActorLogic = {
    initial: (input, context) => logic.initial(input, context),
    status: state => logic.status(state),
    encode: state => logic.encode(state),
    decode: bytes => logic.decode(bytes),
    snapshot: state => logic.snapshot(state),
    canonical: state => logic.canonical(state),
    source: src => logic.source(src),
    sourceNames: logic.sourceNames,
    isCancelled,
    cancel(state, context) {
      if (isCancelled(state)) return { state, effects: [], handled: false }
      const step = logic.step(state, { type: 'event', event: { type: CANCEL } }, context)
      const stops = contextOf(step.state)!.results.flatMap((result, index): Effect[] =>
        result === null ? [{ type: 'stop', id: String(index), isAwaited: true }] : [],
      )
      return { ...step, effects: [...step.effects, ...stops] }
    },
    step(state, stimulus, context) {
      if (!isCancelled(state)) return logic.step(state, stimulus, context)
      const isDropped = stimulus.type === 'error' && stimulus.isOfCleanUp !== true
      const step = logic.step(
        state,
        isDropped ? { type: 'done', id: stimulus.id, output: undefined } : stimulus,
        context,
      )
      const failure =
        logic.status(step.state) === 'done' &&
        contextOf(step.state)!.results.findLast(result => result?.status === 'rejected')
      return failure
        ? logic.step(state, { type: 'fatal', error: toErrorValue(failure.reason) }, context)
        : step
    },
  }
  rememberMachine(cancellable, actor as AnyStateMachine)
  return { ...source, logic: cancellable }
}

function ended({ results, ended }: Context, { actorId }: Ended, result: PromiseSettledResult<unknown>) {
  return { ended: ended + 1, results: results.with(Number(actorId), result) }
}
