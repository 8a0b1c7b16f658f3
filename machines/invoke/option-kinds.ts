/**
 * Says for each option of an activity what a change of its value means for stored actors. The compiler refuses a new
 * option until it has a row here. docs/extending.md has the steps to add an option.
 */

import type { PolicyField } from '#actors/model/logic.ts'
import type { ActivityOptions, RetryOptions } from './activity-policy.ts'

/** The options of an activity, with those of `retry` in place of `retry` itself. */
type OptionName = Exclude<keyof ActivityOptions, 'retry'> | keyof RetryOptions

/**
 * - `hashed`: steps depend on the option, so it is part of a machine's structure, and a change needs a new version.
 * - `recorded`: steps depend on the option, but entries record its value, so it may change within a version. Exactly
 *   the options in `POLICY_FIELDS` are of this kind.
 * - `neither`: no replay depends on the option. It may change at any time, and no fingerprint includes it.
 */
type KindOf<Name> = Name extends PolicyField ? 'recorded' : 'hashed' | 'neither'

const OPTION_KINDS: { readonly [Name in OptionName]: KindOf<Name> } = {
  attempts: 'recorded',
  initialMs: 'recorded',
  factor: 'recorded',
  maxMs: 'recorded',
  nonRetryable: 'recorded',
  pauseAfterMs: 'neither',
  attemptMs: 'recorded',
  overallMs: 'recorded',
  heartbeatMs: 'recorded',
  once: 'hashed',
  lookup: 'neither',
  onStop: 'hashed',
  queue: 'hashed',
  concurrency: 'hashed',
  perSecond: 'hashed',
  limitKey: 'neither',
  limitGroup: 'neither',
  priority: 'neither',
  inDoubt: 'neither',
  harmless: 'neither',
  keepInput: 'neither',
}

/** Returns those of the given options that are set, and that are hashed or recorded. */
export function optionsInFingerprint(options: object): object {
  return Object.fromEntries(
    Object.entries(options).filter(
      ([name, value]) => value !== undefined && OPTION_KINDS[name as OptionName] !== 'neither',
    ),
  )
}
