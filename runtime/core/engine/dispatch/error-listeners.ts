/** Passes a failure to the log and to `onActorError`. */

import { types } from 'node:util'
import { toTracedError } from '#actors/codec/codec.ts'
import { errorOf } from '#actors/errors/wire-error.ts'
import { identityOf } from '#actors/model/address.ts'
import { inEmptyContext } from '../../util/async-context.ts'
import type { FailureReport } from '../commit/failure-report.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import type { HourlyReports } from './stuck-calls.ts'

export function reportFailure(
  { message, fields, address, error, ...about }: FailureReport,
  { logger, hooks, clock }: Pick<ShardOptions, 'clock' | 'hooks'> & Partial<Pick<ShardOptions, 'logger'>>,
  hourly: HourlyReports,
): void {
  const { kind, activity } = about
  const now = clock.now()
  const line = { actor: address, ...fields, error }
  if (kind === 'stuck' || kind === 'paused') {
    // A stuck call is reported at each attempt, and an outage may pause thousands of calls, so `hourly` lets each such
    // problem into the log only once an hour. A program must still hear of each call that is paused.
    const isAdmitted = hourly.admits(kind, address, activity, error, now)
    if (isAdmitted && message !== undefined) logger?.error(line, message)
    if (!isAdmitted && kind === 'stuck') return
  } else if (message !== undefined) {
    const failedAttempts = kind === 'attempt' ? hourly.countAttempt(address, activity, error, now) : 1
    if (failedAttempts === 1) logger?.warn(line, message)
    if (failedAttempts > 1)
      logger?.warn({ ...line, failedAttempts }, `${message}, and others were not logged`)
  }
  const onActorError = hooks?.onActorError
  if (onActorError === undefined) return
  callSafely(
    () => onActorError({ ...about, actor: identityOf(address), error: errorOf(error) }),
    thrown => logger?.warn({ actor: address, error: toTracedError(thrown) }, 'onActorError threw'),
  )
}

export function callSafely(run: () => unknown, onError: (thrown: unknown) => void): void {
  try {
    const result = inEmptyContext(run)
    if (types.isPromise(result)) result.catch(onError)
  } catch (thrown) {
    onError(thrown)
  }
}
