/** The verbs for workers, `poll` and `report`: the checks of their input, and their implementation on one shard. */

import type { Api, Input } from '../../../actors/contract/contract.js'
import type { LeasedTask, ReportResult, WorkerReport } from '../../../actors/contract/queues.js'
import { AttemptOverError, InvalidEventError, PerdureError } from '../../../actors/errors/errors.js'
import { asPublicError, toWireError } from '../../../actors/errors/wire-error.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { idOf } from '../../../actors/model/address.js'
import { readAttemptToken } from '../../../actors/model/attempt-token.js'
import type { ActorEvent, Operation } from '../../../actors/model/command.js'
import { admitPayload } from '../../client/handle/admission.js'
import { completed, recordHeartbeat } from '../../client/handle/completing.js'
import type { PollRequest } from '../../engine/shared/queues.js'
import { currentTask, isStopping } from '../../engine/step/apply-result.js'
import type { Bindings } from '../../engine/step/bindings.js'
import type { Shard, ShardService } from '../../shard/shard-service.js'
import { POLL_MS_MAX } from './workers.js'

/** Bounds what the coordinator remembers of a poll. */
const NAME_CHARS_MAX = 1_024
const NAMES_MAX = 1_000

interface ReportDeps {
  readonly service: ShardService
  readonly bindings: Bindings
  shard(): Shard
}

/** @throws PerdureError `InvalidEvent` */
export function admitPoll(input: Input<'poll'>, limits: Limits): PollRequest {
  const {
    queue,
    max = 1,
    timeoutMs = limits.askTimeoutMs,
    leaseMs = 0,
    activities,
    perSecond,
    worker,
    signal,
  } = input
  if (!isName(queue)) throw invalid('queue', `a name of 1 to ${NAME_CHARS_MAX} characters`, queue)
  if (worker !== undefined && !isName(worker))
    throw invalid('worker', `a name of 1 to ${NAME_CHARS_MAX} characters`, worker)
  for (const [name, value] of Object.entries({ max, timeoutMs, leaseMs }))
    if (!Number.isSafeInteger(value) || value < 0) throw invalid(name, 'a non-negative integer', value)
  if (perSecond !== undefined && !(Number.isFinite(perSecond) && perSecond > 0))
    throw invalid('perSecond', 'a positive number', perSecond)
  if (
    activities !== undefined &&
    !(Array.isArray(activities) && activities.length <= NAMES_MAX && activities.every(isName))
  )
    throw invalid('activities', `an array of at most ${NAMES_MAX} names`, activities)
  return {
    queue,
    max: Math.min(max, limits.queueBatchMax),
    timeoutMs: Math.min(timeoutMs, POLL_MS_MAX),
    leaseMs,
    activities,
    perSecond,
    worker,
    signal,
  }
}

/** @throws PerdureError `InvalidEvent` */
export function admitReports(
  { reports }: Input<'report'>,
  { queueBatchMax }: Limits,
): readonly WorkerReport[] {
  if (
    !Array.isArray(reports) ||
    reports.length > queueBatchMax ||
    reports.some(one => typeof one?.token !== 'string')
  )
    throw invalid('reports', `an array of at most ${queueBatchMax} objects with a token`, reports)
  for (const { token } of reports) readAttemptToken(token)
  return reports
}

function isName(value: unknown): boolean {
  return typeof value === 'string' && value !== '' && value.length <= NAME_CHARS_MAX
}

function invalid(field: string, expected: string, value: unknown): PerdureError {
  const found = Array.isArray(value)
    ? `an array of ${value.length}`
    : typeof value === 'object'
      ? 'an object'
      : `'${String(value).slice(0, 64)}'`
  return new PerdureError('InvalidEvent', `'${field}': expected ${expected}, found ${found}`, {
    details: { expected, found },
  })
}

/** Returns attempts that cannot be delivered to their queue. */
export async function releaseAll(api: Pick<Api, 'report'>, tasks: readonly LeasedTask[]): Promise<[]> {
  if (tasks.length > 0)
    await api.report({ reports: tasks.map(({ token, lease }) => ({ type: 'release', token, lease })) })
  return []
}

/** @throws the error itself if it is an internal one. */
export function refusedReport(thrown: unknown): ReportResult {
  const error = asPublicError(thrown)
  if (error === undefined) throw thrown
  return { error: toWireError(error) }
}

export function applyReports(input: Input<'report'>, deps: ReportDeps): Promise<ReportResult[]> {
  const reports = admitReports(input, deps.service.limits)
  return Promise.all(
    reports.map(report =>
      applyReport(report, deps).then(
        () => (report.type === 'beat' ? stopRequestFor(report.token, deps.shard()) : {}),
        refusedReport,
      ),
    ),
  )
}

/** For the response to a heartbeat. */
export function stopRequestFor(attempt: string, { host }: Shard): { readonly stop?: true } {
  if (host.refusal !== undefined) return {}
  const token = readAttemptToken(attempt)
  const record = host.read(token.actor)?.record
  return record !== undefined && isStopping(record, token) ? { stop: true } : {}
}

async function applyReport(report: WorkerReport, deps: ReportDeps): Promise<unknown> {
  const { service, bindings } = deps
  const token = readAttemptToken(report.token)
  const { actor } = token
  bindings.current(idOf(actor).type)
  if (report.type === 'done') return completed(service, report)
  if (report.type === 'beat') return recordHeartbeat(service, report)
  const { host } = deps.shard()
  if (host.refusal !== undefined) throw host.refusal
  const record = host.read(actor)?.record
  if (
    record?.incarnation !== token.incarnation ||
    currentTask(record.invocations, token)?.lease === undefined
  )
    throw new AttemptOverError(actor, token.attempt)
  const submit = async (order: Operation) => {
    // As `completed` and `beaten` do, which keeps the order of reports.
    await service.getState(actor)
    return service.submit({ kind: 'operator', commandId: service.mintId(), target: actor, order })
  }
  switch (report.type) {
    case 'release':
      if (!Number.isSafeInteger(report.lease))
        throw invalid('lease', "the lease number that 'poll' returned for the attempt", report.lease)
      return submit({ type: 'unclaim', token, lease: report.lease! })
    case 'handOff':
      return submit({ type: 'handOff', token })
    case 'emit': {
      const event = admitPayload(actor, 'an event', report.event, service.limits) as ActorEvent | undefined
      if (typeof event?.type !== 'string')
        throw new InvalidEventError(actor, "an event with a 'type'", typeof event)
      return host.followers.notifyLive(actor, event)
    }
    default:
      throw invalid('type', 'done, beat, release, handOff or emit', report.type)
  }
}
