/**
 * Random machines with children. Children are invoked again on re-entry, respawned under the same id, and sent events by id
 * and by stored reference, with and without a delay. A seed determines the machine.
 */
import {
  type AnyActorRef,
  type AnyStateMachine,
  assign,
  cancel,
  raise,
  sendParent,
  sendTo,
  setup,
  spawnChild,
  stopChild,
} from 'xstate'
import type { Random } from '#test/simulation/random.ts'

export const outside = ['A', 'B', 'C', 'D'] as const

interface Context {
  /** Children created so far; each child is identified by its number. */
  readonly births: number
  readonly log: readonly string[]
  readonly refs: readonly AnyActorRef[]
}

interface Given {
  readonly context: Context
  readonly event: {
    readonly type: string
    readonly by?: number
    readonly what?: string
    readonly me?: AnyActorRef
  }
}

/** Chosen so that timers are often due at the same time. */
const delays = [10, 10, 20, 20, 30, 50] as const
const LOG_MAX = 60

type Actions = readonly unknown[]

const say = (what: string) =>
  sendParent(({ context }: { context: { n: number } }) => ({ type: 'SAID', by: context.n, what })) as never

/** A child that reports received events and fired timers to its parent, and may end. */
function kidOf(random: Random, name: string): AnyStateMachine {
  const answers = random.chance(0.7)
  return setup({ types: { context: {} as { n: number }, input: {} as number } }).createMachine({
    id: name,
    context: ({ input }: { input: number }) => ({ n: input }),
    initial: 'a',
    on: { INTRODUCE: { actions: sendParent(({ self }) => ({ type: 'ME', me: self })) } },
    states: {
      a: {
        ...(random.chance(0.3) && { entry: say(`${name} is there`) }),
        on: {
          P: { ...(answers && { actions: say('P') }), ...(random.chance(0.3) && { target: 'b' }) },
          END: 'over',
          AGAIN: { target: 'a', reenter: true },
        },
        ...(random.chance(0.6) && {
          after: {
            [random.pick(delays)]: { target: random.pick(['a', 'b', 'over']), actions: say('late') },
          },
        }),
      },
      b: {
        on: { P: { target: 'a', actions: say('P in b') }, END: 'over' },
        ...(random.chance(0.4) && { exit: raise({ type: 'END' } as never, { delay: 10 }) }),
      },
      over: { type: 'final' },
    },
    output: ({ context }: { context: { n: number } }) => `${name} ${context.n}`,
  } as never) as never
}

export function familyOf(random: Random): AnyStateMachine {
  const kids = { one: kidOf(random, 'one'), two: kidOf(random, 'two') }
  const states = Array.from({ length: random.between(2, 4) }, (_, index) => `s${index}`)
  /** Sends with or without a delay. At most one timer per id: with several, XState loses track of which to cancel. */
  const sending = (to: unknown): Actions => {
    const event = { type: random.pick(['P', 'P', 'P', 'END', 'AGAIN', 'INTRODUCE']) }
    const send = (options: object) => sendTo(to as never, event as never, options as never)
    // END is always delayed, so that ending and restarting a child cannot loop forever at one instant.
    if (event.type !== 'END' && random.chance(0.4)) return [send({})]
    const id = random.pick(['x', 'y', undefined])
    return [...(id === undefined ? [] : [cancel(id)]), send({ delay: random.pick(delays), id })]
  }

  /** At most one undelayed message: XState processes the consequences of several depth first, a queue breadth first. */
  function actions(invoked: string | undefined): Actions {
    const kind = random.between(0, 9)
    if (kind < 3 && invoked !== undefined) return sending(invoked)
    if (kind < 5) {
      const which = random.between(0, 3)
      const to = ({ context, self }: Given & { self: AnyActorRef }) => context.refs.at(-1 - which) ?? self
      return sending(to)
    }
    switch (kind) {
      case 5:
        return [
          cancel('z'),
          raise({ type: random.pick(outside) } as never, { delay: random.pick(delays), id: 'z' }),
        ]
      case 6:
        return [cancel(random.pick(['x', 'y']))]
      case 7:
        return [stopChild('spawned')]
      case 8: {
        const src = random.pick(['one', 'two'])
        return [
          stopChild('spawned'),
          assign(({ context, spawn }: Given & { spawn: (src: string, options: object) => AnyActorRef }) => ({
            births: context.births + 1,
            refs: [...context.refs, spawn(src, { id: 'spawned', input: context.births + 1 })],
          })) as never,
        ]
      }
      default:
        return [
          stopChild('named'),
          assign({ births: ({ context }: Given) => context.births + 1 } as never),
          spawnChild('one', { id: 'named', input: ({ context }: Given) => context.births } as never),
        ]
    }
  }

  function state(): object {
    const invoked = random.chance(0.8) ? random.pick(['kid', 'kid', 'other']) : undefined
    const transition = () => {
      const isLeft = random.chance(0.7)
      return {
        ...(isLeft && { target: random.pick(states), reenter: random.chance(0.7) }),
        // A state's invoked child is stopped before the actions of a transition that leaves the state.
        ...(random.chance(0.6) && { actions: actions(isLeft ? undefined : invoked) }),
      }
    }
    return {
      entry: [
        assign({ births: ({ context }: Given) => context.births + 1 } as never),
        ...(random.chance(0.4) ? actions(invoked) : []),
      ],
      ...(random.chance(0.15) && { exit: actions(undefined) }),
      ...(invoked !== undefined && {
        invoke: {
          id: invoked,
          src: random.pick(['one', 'two']),
          input: ({ context }: Given) => context.births,
          ...(random.chance(0.6) && { onDone: transition() }),
        },
      }),
      on: Object.fromEntries(outside.map(type => [type, transition()])),
      ...(random.chance(0.3) && { after: { [random.pick(delays)]: transition() } }),
    }
  }

  return setup({ types: { context: {} as Context }, actors: kids as never }).createMachine({
    id: 'family',
    context: { births: 0, log: [], refs: [] },
    initial: 's0',
    on: {
      SAID: { actions: noted(({ event }) => `${event.by}: ${event.what}`) },
      ME: { actions: assign({ refs: ({ context, event }: Given) => [...context.refs, event.me] } as never) },
      'xstate.done.actor.*': {
        actions: noted(({ event }) => `${event.type} ${(event as { output?: string }).output}`),
      },
    },
    states: Object.fromEntries(states.map(name => [name, state()])),
  } as never) as never
}

function noted(what: (given: Given) => string): never {
  return assign({
    log: (given: Given) => [...given.context.log, what(given)].slice(-LOG_MAX),
  } as never) as never
}
