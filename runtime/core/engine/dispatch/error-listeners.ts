/** Passes a failure to the log and to `onActorError`. */

import { types } from 'node:util'
import { toTracedError } from '#actors/codec/codec.js'
import { errorOf } from '#actors/errors/wire-error.js'
import { identityOf } from '#actors/model/address.js'
import { inEmptyContext } from '../../util/async-context.js'
import type { FailureReport } from '../commit/failure-report.js'
import type { HourlyReports } from '../extensions/stuck-calls.js'
import type { ShardOptions } from '../ports/shard-options.js'

export function reportFailure(
  { message, fields, address, error, ...about }: FailureReport,
  { logger, hooks, clock }: Pick<ShardOptions, 'clock' | 'hooks'> & Partial<Pick<ShardOptions, 'logger'>>,
  hourly: HourlyReports,
): void {
  const { kind, activity } = about
  // A stuck or paused call is reported again and again, so `hourly` lets each such problem through only once an hour.
  const needsOperator = kind === 'stuck' || kind === 'paused'
  if (needsOperator && !hourly.admits(kind, address, activity, error, clock.now())) return
  if (message !== undefined)
    logger?.[needsOperator ? 'error' : 'warn']({ actor: address, ...fields, error }, message)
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
