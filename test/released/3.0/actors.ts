/** A program written against 3.0. Apart from its limits of time, which outlast the archive, it has default options. */
import { createMachine, setup } from 'xstate'
import { z } from 'zod'
import { defineMachine, defineWorkflow, type StepOptions, step } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

/** Stands for every service. A call is named by its actor's key. */
export const world = {
  call: async (_key: string, _idempotencyKey: string): Promise<void> => {},
  /** The message of a bug in the present deploy. */
  bug: undefined as string | undefined,
}

export class Declined extends Error {}

const Claim = z.object({
  cents: z.number(),
  reviewers: z.array(z.string()),
  due: z.instanceof(Temporal.PlainDate),
})
export type Claim = z.infer<typeof Claim>

function contextOf(input: Claim) {
  const { cents, reviewers, due } = Claim.parse(input)
  const item = { cents }
  return { reviewers, due, items: [item], selected: item, rates: Float16Array.of(0.5) }
}

/** The edit adds the field `fee` to the context, and the required field `level` to the event `APPROVE`. */
function defineClaim(isEdited: boolean) {
  const Approval = z.object({ by: z.string() })
  return defineMachine({
    version: '1',
    events: { APPROVE: isEdited ? Approval.extend({ level: z.number() }) : Approval },
    defer: ['APPROVE'],
    attributes: ({ context: { reviewers, due } }) => ({ reviewers, due }),
    selectors: { isItemShared: ({ context }) => context.selected === context.items[0] },
    machine: setup({
      types: {
        context: {} as ReturnType<typeof contextOf> & { fee?: number },
        input: {} as Claim,
        events: {} as { type: 'CHECKED' } | { type: 'APPROVE'; by: string },
      },
      actions: {
        notify() {
          throw new Error('the mail server is down')
        },
      },
      // XState's types allow only numbers here.
      delays: { century: () => Temporal.Duration.from({ days: 36_500 }) as never },
    }).createMachine({
      id: 'claim',
      context: isEdited
        ? ({ input }) => ({ ...contextOf(input), fee: input.cents / 10 })
        : ({ input }) => contextOf(input),
      initial: 'checking',
      states: {
        checking: { tags: 'defer', on: { CHECKED: { target: 'review', actions: 'notify' } } },
        review: { on: { APPROVE: 'closed' }, after: { century: 'closed' } },
        closed: { type: 'final' },
      },
    }),
  })
}

export const claim = defineClaim(false)
export const editedClaim = defineClaim(true)

export const ticket = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'ticket',
    context: ({ input }) => ({ balance: input }),
    initial: 'open',
    states: { open: {} },
  }),
})
export const renamedTicket = defineMachine({
  version: '1',
  renamed: { states: { open: 'triage' }, fields: { balance: 'cents' } },
  machine: createMachine({
    id: 'ticket',
    context: ({ input }) => ({ cents: input }),
    initial: 'triage',
    states: { triage: {} },
  }),
})

const PAY_OPTIONS: Record<string, StepOptions<undefined, void>> = {
  lost: { retry: { attempts: 1 } },
  retrying: { retry: { attempts: 2, initialMs: '30s' } },
  unknown: { once: true, lookup: () => 'noEffect' },
  declined: { retry: { attempts: 1 } },
}

/** How the payout calls its bank depends on its key. */
export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  types: { events: {} as { type: 'GO' } },
  *run({ key, race, receive }) {
    if (key === 'stopped')
      yield* race({ paid: step('pay', () => world.call(key, 'not read')), other: receive('GO') })
    else
      try {
        yield* step('pay', ({ idempotencyKey }) => world.call(key, idempotencyKey), PAY_OPTIONS[key])
      } catch (error) {
        const outcome = error instanceof Declined ? 'declined' : 'failed'
        yield* receive('GO')
        return `${outcome}: ${(error as Error).message}`
      }
    if (key === 'stuck' && world.bug) throw new TypeError(world.bug)
    yield* receive('GO')
    return 'done'
  },
})

/** It fails with a `SuppressedError`, since its disposal throws too. */
export const booking = defineWorkflow({
  type: 'booking',
  version: '1',
  *run({ sleep }) {
    using _seat = {
      [Symbol.dispose]() {
        throw new Error('the seat is gone')
      },
    }
    yield* sleep(Temporal.Duration.from({ milliseconds: 1 }))
    throw new Error('sold out')
  },
})

export const optionsOf = (host: Host) => ({ actors: [claim, ticket, payout, booking], ...hostOptions(host) })
