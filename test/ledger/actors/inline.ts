/** The nodes that use the plain imports `step` and `undo`. */
import { type ActivityArguments, type Step, step, undo } from '#runtime/index.ts'
import { type Outside, receiptOf } from '../outside.ts'
import type { Code, Receipts, Settings } from './parts.ts'

export function inlineNodes(outside: Outside, code: Code, { attemptMs }: Settings) {
  const options = { retry: { attempts: 2, initialMs: 1 }, attemptMs, overallMs: '1000d' } as const
  // The steps share a name and have no input, so only their functions tell them apart.
  const call = (name: string) => (attempt: ActivityArguments<undefined>) =>
    outside.call(name, attempt.idempotencyKey, attempt)

  function* pay(name: string): Step<Receipts> {
    return { [name]: yield* step('inline', call(name), options) }
  }

  function* patientStep(name: string): Step<Receipts> {
    try {
      return { [name]: yield* step('inline', call(name), { attemptMs }) }
    } catch (error) {
      // The judge reports that as a wrong result.
      if (Object(error).status === 503) return { [name]: 'error of an outage' }
      throw error
    }
  }

  function* unstorable(name: string): Step<Receipts> {
    const response = yield* step('fetch', async attempt => new Response(await call(name)(attempt)), options)
    return code.changes[name] === 'bug' && !response.ok ? {} : { [name]: receiptOf(name) }
  }

  function* charge(name: string): Step<Receipts> {
    yield* undo(() => pay(`${name}.refund`))
    return yield* pay(`${name}.charge`)
  }

  return { step: pay, patientStep, unstorable, charge }
}
