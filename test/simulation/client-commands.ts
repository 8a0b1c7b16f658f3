/**
 * Generates the orders (commands to actors) of the simulated clients, each with its own id, some meant to fail. They
 * are plain data: the clients send and retry them.
 */
import type { AccountEvent } from './machines/account.ts'
import type { CounterEvent } from './machines/counter.ts'
import type { FamilyEvent } from './machines/family.ts'
import type { JobEvent, JobInput } from './machines/job.ts'
import type { ReminderEvent } from './machines/reminder.ts'
import type { TourEvent, TourInput } from './machines/tour.ts'
import type { TransferInput } from './machines/transfer.ts'
import type { Random } from './random.ts'

export type Intent =
  | { readonly to: 'counter'; readonly event: CounterEvent; readonly delayMs?: number }
  | { readonly to: 'account'; readonly event: AccountEvent }
  | { readonly to: 'account'; readonly start: { balance: number } }
  | { readonly to: 'transfer'; readonly start: TransferInput }
  | { readonly to: 'reminder'; readonly event: ReminderEvent }
  | { readonly to: 'family'; readonly event: FamilyEvent }
  | { readonly to: 'job'; readonly start: JobInput }
  | { readonly to: 'job'; readonly event: JobEvent }
  | { readonly to: 'tour'; readonly start: TourInput }
  | { readonly to: 'tour'; readonly event: TourEvent }

export interface ClientCommand {
  /** The command's id. */
  readonly id: string
  readonly key: string
  readonly intent: Intent
  /** Whether the client asks for the state after the command. */
  readonly asks: boolean
}

export const ACCOUNTS = ['a', 'b', 'c'] as const
export const BALANCE = 100
/** The key of an account that is never started. */
const GHOST = 'ghost'

/** Generates the orders of a run, beginning with those that open the accounts. */
export function commandsFor(random: Random, count: number, poisonous: boolean): ClientCommand[] {
  const opened = ACCOUNTS.map(
    (key): ClientCommand => ({
      id: `open-${key}`,
      key,
      intent: { to: 'account', start: { balance: BALANCE } },
      asks: true,
    }),
  )
  const jobs: string[] = []
  const tours: string[] = []
  const orders = Array.from({ length: count }, (_, at): ClientCommand => {
    const id = `order-${at + 1}`
    const { key, intent } = wishFor(random, id, at, { jobs, tours })
    return { id, key, intent, asks: random.chance(0.5) }
  })
  const poison: ClientCommand = {
    id: 'poison',
    key: 'x',
    intent: { to: 'counter', event: { type: 'KILL' } },
    asks: false,
  }
  return [...opened, ...orders, ...(poisonous ? [poison] : [])]
}

interface Begun {
  readonly jobs: string[]
  readonly tours: string[]
}

function wishFor(
  random: Random,
  id: string,
  n: number,
  { jobs, tours }: Begun,
): Pick<ClientCommand, 'key' | 'intent'> {
  switch (random.weighted({ counter: 6, account: 2, transfer: 5, reminder: 4, family: 2, job: 4, tour: 4 })) {
    case 'counter':
      return { key: random.pick(['x', 'y']), intent: counterWish(random, id) }
    case 'account':
      return {
        key: random.pick([...ACCOUNTS, ...ACCOUNTS, GHOST]),
        intent: {
          to: 'account',
          event: random.chance(0.8)
            ? { type: 'DEPOSIT', id, amount: random.between(1, 30) }
            : { type: 'DANCE' },
        },
      }
    case 'transfer': {
      const [from, to] = [random.pick([...ACCOUNTS, GHOST]), random.pick([...ACCOUNTS, GHOST])]
      const amount = random.between(1, 80)
      return { key: id, intent: { to: 'transfer', start: { id, from, to, amount } } }
    }
    case 'reminder':
      return { key: random.pick(['r', 's']), intent: { to: 'reminder', event: reminderEvent(random, n) } }
    case 'family': {
      const event: FamilyEvent =
        random.chance(0.7) || n === 0
          ? { type: 'ADOPT', id: String(n) }
          : { type: 'DISMISS', id: String(random.between(0, n - 1)) }
      return { key: 'f', intent: { to: 'family', event } }
    }
    case 'job':
      return jobWish(random, id, jobs)
    case 'tour':
      return tourWish(random, id, tours)
  }
}

function counterWish(random: Random, id: string): Intent {
  const kind = random.weighted({ add: 8, late: 2, boom: 1, nothing: 1 })
  if (kind === 'boom') return { to: 'counter', event: { type: 'BOOM' } }
  if (kind === 'nothing') return { to: 'counter', event: { type: 'NOTHING' } }
  const event: CounterEvent = { type: 'ADD', id, amount: random.between(1, 9) }
  return kind === 'add'
    ? { to: 'counter', event }
    : { to: 'counter', event, delayMs: random.between(0, 3_000) }
}

function reminderEvent(random: Random, n: number): ReminderEvent {
  const kind = random.weighted({ set: 5, stop: 2, arm: 3 })
  if (kind === 'arm') return { type: 'ARM' }
  return kind === 'set' || n === 0
    ? { type: 'SET', n, ms: random.pick([0, 10, 500, 5_000, 40_000]) }
    : { type: 'STOP', n: random.between(0, n - 1) }
}

function tourWish(random: Random, id: string, tours: string[]): Pick<ClientCommand, 'key' | 'intent'> {
  if (tours.length > 0 && random.chance(0.6))
    return { key: random.pick(tours), intent: { to: 'tour', event: { type: 'HELLO', id } } }
  tours.push(id)
  const stops = Array.from({ length: random.between(0, 3) }, () => random.between(1, 9))
  return { key: id, intent: { to: 'tour', start: { id, stops } } }
}

function jobWish(random: Random, id: string, jobs: string[]): Pick<ClientCommand, 'key' | 'intent'> {
  if (jobs.length === 0 || random.chance(0.6)) {
    jobs.push(id)
    const items = Array.from({ length: random.between(0, 4) }, () => random.between(1, 9))
    return { key: id, intent: { to: 'job', start: { id, items } } }
  }
  const event: JobEvent = random.chance(0.75) ? { type: 'REDO' } : { type: 'CANCEL' }
  return { key: random.pick(jobs), intent: { to: 'job', event } }
}
