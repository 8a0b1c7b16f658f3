/** What the workflows and machines share: their activities, their events, and the books that each keeps in its context. */
import { setImmediate as turn } from 'node:timers/promises'
import type { z } from 'zod'
import { type ActivityArguments, activity, asks, calls, type Duration, each, ref } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import { ITEMS, type Node } from './programs.ts'

export const ACCOUNT = 'acct'
/** Only a `fill` reaches it. */
export const RECORD_BYTES_MAX = 64 * 1024

/** What a deploy can change. */
export interface Code {
  version: 1 | 2
  /** Whether all types have `exportEvents: false`. */
  isUnexported?: boolean
  /** Whether the account's machine has another field, transition and tag, under the same version. */
  isEdited?: boolean
  /** Changes under the same version, by the name of a `payout` node. `first` names an order's first node, and `bug` any node or a wallet. */
  changes: Record<string, 'list' | 'flag' | 'step' | 'twice' | 'first' | 'bug'>
}

export interface Settings {
  /** Whether only one call of the gateway may run at a time. */
  readonly hasOneSlot: boolean
  /** Whether that slot is a tenant's, which all its calls share, instead of one for each name of the activity. */
  readonly isSlotShared: boolean
  /** Whether the account's history is pruned, and linked actors are deleted after their end. */
  readonly hasRetention: boolean
  readonly sleepMs: number
  readonly attemptMs: Duration
}

export type Receipts = Record<string, string>

export interface Books {
  /** The names of the events that it has taken. */
  booked: string[]
  /** The result that it got for each business step, with those of its children that have ended. */
  receipts: Receipts
}

export interface Input {
  readonly program: readonly Node[]
  /** Only for roots: a text and a blob that nothing may show once the actor is erased. */
  readonly secret?: string
  readonly file?: Blob
  /** What a wallet has from its earlier runs. */
  readonly books?: Books
}

/** After `CLOSE` an actor waits for no more events. */
export type Incoming =
  { type: 'NOTE'; name: string; secret?: string; isSlow?: boolean; currency?: string } | { type: 'CLOSE' }
export type Published = { type: 'booked'; name: string; secret: string | undefined }

export const types = { events: {} as Incoming, emitted: {} as Published, context: {} as Books }
export const emptyBooks = (): Books => ({ booked: [], receipts: {} })
export const account = () => ref<Incoming>('account', ACCOUNT)

/** A schema that adds fields. It is asynchronous for an event with `isSlow`. */
export function schemaAdding(fields: object): z.ZodType<{ name: string }> {
  const validate = (event: unknown) => {
    const result = { value: { ...fields, ...(event as object) } }
    return (event as { isSlow?: boolean }).isSlow ? turn(result) : result
  }
  return { '~standard': { version: 1, vendor: 'ledger', validate } } as never
}

export function activities(outside: Outside, { hasOneSlot, isSlotShared, attemptMs }: Settings) {
  const call = (attempt: ActivityArguments<string>) =>
    outside.call(attempt.input, attempt.idempotencyKey, attempt)
  const options = { retry: { attempts: 2, initialMs: 1 }, attemptMs, overallMs: '1000d' } as const
  const shared = hasOneSlot &&
    isSlotShared && { concurrency: 1, limitKey: () => 'tenant', limitGroup: 'gateway' }
  const limited = (step: string, { signal }: ActivityArguments<unknown>, work: () => Promise<string>) =>
    shared ? outside.inSlot(step, signal, work) : work()
  const limitedCall = (attempt: ActivityArguments<string>) =>
    limited(attempt.input, attempt, () => call(attempt))
  const pay = activity(limitedCall, { ...options, ...(hasOneSlot && { concurrency: 1 }), ...shared })
  return {
    pay,
    payEach: each(pay, { concurrency: 2 }),
    stock: activity(limitedCall, { ...options, onStop: 'wait', ...shared }),
    payOnce: activity(
      (attempt: ActivityArguments<string>) =>
        limited(attempt.input, attempt, () =>
          outside.call(attempt.input, `none-${outside.calls.length}`, attempt),
        ),
      { once: true, attemptMs, ...shared },
    ),
    file: activity(
      (attempt: ActivityArguments<{ step: string; file: Blob }>) =>
        limited(attempt.input.step, attempt, async () => {
          await attempt.input.file.text()
          return outside.call(attempt.input.step, attempt.idempotencyKey, attempt)
        }),
      { ...options, ...shared },
    ),
    load: activity(async () => 'x'.repeat(RECORD_BYTES_MAX / 8), options),
    ask: asks<Incoming, number>('account', 'count', { timeoutMs: '30d' }),
    callTeller: calls<Incoming, string>('teller'),
  }
}

/** Workflows reject the calls of clients that have such a name, after they have booked them. */
export const isToReject = (name: string): boolean => name.startsWith('r')

export const BUG = 'the deployed bug'

export function throwIfBuggy({ changes }: Code, name: string): void {
  if (changes[name] === 'bug') throw new TypeError(BUG)
}

export function fulfilled<Value>(result: PromiseSettledResult<Value>): Value {
  if (result.status === 'rejected') throw result.reason
  return result.value
}

export const itemsOf = ({ name }: Node) => ITEMS.map(item => `${name}.${item}`)

export function itemReceipts(node: Node, results: PromiseSettledResult<string>[]): Receipts {
  return Object.fromEntries(itemsOf(node).map((step, index) => [step, fulfilled(results[index]!)]))
}
