/** The nodes that are sagas. Each charges, and then follows its body. */
import { type ActivityArguments, type Step, saga, sleep, step, undo } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import type { Receipts, Settings } from './parts.ts'
import type { Node } from './programs.ts'
import type { Steps } from './workflows.ts'

/** Begins the id of such a charge or refund. The business step follows. */
export const SAGA_CALL = 'saga:'

class GiveUp extends Error {}

/** The receipt of the charge is returned only if the saga has returned. */
export function* followSaga(
  { kind, name }: Node,
  body: () => Step<void>,
  { race }: Steps,
  outside: Outside,
  { sleepMs, attemptMs }: Settings,
): Step<Receipts> {
  // In an outage, half of the nodes fail, and the others are paused.
  const tries = /[02468]$/.test(name)
    ? { attempts: 2, initialMs: 1 }
    : { attempts: Infinity, initialMs: sleepMs }
  const options = { retry: { ...tries, pauseAfterMs: 5 * sleepMs }, attemptMs, overallMs: '1000d' } as const
  const call = (what: string) =>
    step(
      SAGA_CALL + what,
      (attempt: ActivityArguments<undefined>) => outside.call(what, attempt.idempotencyKey, attempt),
      options,
    )

  function* buy(): Step<Receipts> {
    yield* undo(() => call(`${name}.refund`))
    const receipt = yield* call(`${name}.charge`)
    yield* body()
    if (kind === 'givenUp') throw new GiveUp()
    if (kind === 'tooLate') yield* sleep('1000d')
    return { [`${name}.charge`]: receipt }
  }

  try {
    if (kind !== 'tooLate') return yield* saga(buy)
    yield* race({ bought: saga(buy), late: sleep(2 * sleepMs) })
  } catch (error) {
    if (!(error instanceof GiveUp)) throw error
  }
  return {}
}
