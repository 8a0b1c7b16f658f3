/** What `system` and `doctor` say about shards whose timers wait for stored input. */

import type { CatchUpView, Finding, SystemView } from '#actors/contract/system.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import { plural } from '#runtime/core/util/plural.ts'
import { inputsText } from '#runtime/core/views/wait-sentence.ts'

export const TIMERS = 'timers'
/** Every start has a short wait, which is no reason for a warning. */
const USUAL_MS_MAX = 60_000

/** The field `catchingUp` of a response, which is absent in normal running. */
export function listedCatchUps(views: readonly (CatchUpView | undefined)[]): Pick<SystemView, 'catchingUp'> {
  const catchingUp = views.filter(view => view !== undefined)
  return catchingUp.length === 0 ? {} : { catchingUp }
}

export function catchUpFindings({ at, cluster, catchingUp = [] }: SystemView): Finding[] {
  if (catchingUp.length === 0) return []
  const since = Math.min(...catchingUp.map(view => view.since))
  // `until` is when a shard's timers fire even if the input is still unread. Without it, they wait indefinitely.
  const until = Math.max(...catchingUp.map(view => view.until ?? Number.POSITIVE_INFINITY))
  const inputs = inputsText([...new Set(catchingUp.flatMap(view => view.inputs))])
  const who = cluster === undefined ? 'they' : `those of ${plural(catchingUp.length, 'shard')}`
  const found = `${who} have waited since ${new Date(since).toISOString()} for ${inputs} to be read`
  if (!Number.isFinite(until))
    return [
      { about: TIMERS, verdict: 'bad', found, advice: 'they wait until the source is fixed or resumed' },
    ]
  const advice = `in ${Math.max(0, Math.ceil((until - at) / 1000))} s they fire even so, unless you run 'perdure pause'`
  return [{ about: TIMERS, verdict: at - since > USUAL_MS_MAX ? STORED_NAME.warning : 'note', found, advice }]
}
