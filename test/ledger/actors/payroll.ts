/** A workflow whose transfers go to a bank that forgets keys. Each is named after its actor and the id of its call. */
import {
  type ActivityArguments,
  type AnyDefinition,
  activity,
  defineWorkflow,
  each,
  type Step,
  saga,
  step,
  undo,
} from '#runtime/index.ts'
import type { Bank } from '../bank.ts'
import { fulfilled, type Settings } from './parts.ts'

export const TRANSFERS = ['wage', 'tax', 'bonus.0', 'bonus.1']
/** In units of `Settings.sleepMs`. */
export const KEY_LIFE = 10

export interface Payroll {
  /** Whether it refunds, in nested sagas. If not, a retry resumes its failures. */
  readonly refunds: boolean
  readonly isParallel: boolean
  /** It only pays an advance, with two attempts, and goes on if that fails. */
  readonly isAdvance?: boolean
}

export function payroll(
  bank: Bank,
  { sleepMs, attemptMs }: Settings,
  versioned: { version: string },
): AnyDefinition {
  const options = {
    retry: { initialMs: sleepMs, maxMs: sleepMs, pauseAfterMs: KEY_LIFE * sleepMs },
    attemptMs,
  }
  const computed = { ...options.retry, pauseAfterMs: () => options.retry.pauseAfterMs }
  async function transfer({ actor, input, idempotencyKey, token, elsewhere }: ActivityArguments<string>) {
    const result = await bank.transfer(`${actor.key} ${input}`, idempotencyKey, 4 * sleepMs)
    if (bank.fault !== 'calls back late') return result
    bank.callbacks.set(token, result)
    return elsewhere()
  }
  const inline = (input: string) => step(input, transfer, { ...options, input })
  /** The bank's failures reach this client as broken connections. */
  const breaking = (call: ActivityArguments<string>) =>
    bank.transfer(`${call.actor.key} ${call.input}`, call.idempotencyKey, 0).catch(cause => {
      throw Object.assign(new Error('the connection broke', { cause }), { code: 'ECONNRESET' })
    })
  function* advance(): Step<string[]> {
    const limits = { retry: { attempts: 2, initialMs: 0 }, attemptMs }
    const quote = ({ idempotencyKey }: ActivityArguments<string>) =>
      Promise.reject(Object.assign(new Error(`no quote for ${idempotencyKey}`), { status: 503 }))
    try {
      yield* step('quote', quote, { ...limits, input: 'quote', harmless: true })
    } catch {
      // The advance is paid without a quote.
    }
    try {
      return [(yield* step('advance', breaking, { ...limits, input: 'advance' })).name]
    } catch {
      return []
    }
  }
  return defineWorkflow({
    ...versioned,
    type: 'payroll',
    actors: {
      tax: activity(transfer, { ...options, concurrency: 1 }),
      bonus: each(activity(transfer, { ...options, retry: computed }), { concurrency: 1 }),
    },
    *run({ tax, bonus, all }, { refunds, isParallel, isAdvance }: Payroll) {
      if (isAdvance) return yield* advance()
      function* pay(name: string, call: () => Step<{ name: string }>): Step<string> {
        return yield* saga(function* () {
          if (refunds) yield* undo(() => inline(`${name}-refund`))
          return (yield* call()).name
        })
      }
      return yield* saga(function* () {
        const both = [pay('wage', () => inline('wage')), pay('tax', () => tax('tax'))] as const
        const names = isParallel ? yield* all(both) : [yield* both[0], yield* both[1]]
        return [...names, ...(yield* bonus(TRANSFERS.slice(2))).map(item => fulfilled(item).name)]
      })
    },
  })
}
