/** Lets `system` and `doctor` say what is wrong with a cluster while no member can respond to `describe`. */
import type { VerbName } from '#actors/contract/contract.js'
import type { Clock } from '#actors/ports/clock.js'

const WAIT_MS_MAX = 1_000

/**
 * Returns the current description of the runtime. For `system` and `doctor`, `last` takes its place if it fails or is
 * slow. Every other verb needs the current description.
 */
export function currentOrLast<Known>(
  verb: VerbName,
  current: Promise<Known>,
  last: Known | undefined,
  clock: Clock,
): Promise<Known> {
  if (last === undefined || (verb !== 'system' && verb !== 'doctor')) return current
  return new Promise(resolve => {
    const cancel = clock.after(WAIT_MS_MAX, () => resolve(last))
    void current.then(resolve, () => resolve(last)).then(() => cancel())
  })
}
