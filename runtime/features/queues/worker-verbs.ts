/** The verbs for workers, `poll` and `report`: the checks of their input, and their implementation on one shard. */

import type { Api, Input } from '#actors/contract/contract.ts'
import type { LeasedTask, ReportResult, WorkerReport } from '#actors/contract/queues.ts'
import { AttemptOverError, InvalidEventError, PerdureError } from '#actors/errors/errors.ts'
import { asPublicError, toWireError } from '#actors/errors/wire-error.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { idOf } from '#actors/model/address.ts'
import { readAttemptToken } from '#actors/model/attempt-token.ts'
import type { ActorEvent, Command, InvocationToken, KeyUse, Operation } from '#actors/model/command.ts'
import { invocationIn, taskAt } from '#actors/model/record.ts'
import {
  type Bindings,
  currentTask,
  isCallOver,
  isStopping,
  type PollRequest,
} from '#runtime/core/engine/index.ts'
import { admitPayload } from '#runtime/core/handle/admission.ts'
import { completionCommand, heartbeatCommand } from '#runtime/core/handle/completing.ts'
import type { Shard, ShardService } from '#runtime/core/shard/shard-service.ts'
import { POLL_MS_MAX } from './workers.ts'

/** Bounds what the coordinator remembers of a poll. */
const NAME_CHARS_MAX = 1_024
const NAMES_MAX = 1_000

interface ReportDeps {
  readonly service: ShardService
  readonly bindings: Bindings
  shard(): Shard
}

export function queueVerbs(service: ShardService, shard: () => Shard): Pick<Api, 'poll' | 'report'> {
  const report: Api['report'] = async request =>
    applyReports(request, { service, shard, bindings: service.bindings })
  return {
    report,
    async poll(request) {
      const tasks = await shard().host.queues.poll(admitPoll(request, service.limits))
      // The worker has gone away while its attempts were being claimed, so they go back into their queue.
      return request.signal?.aborted === true ? releaseAll({ report }, tasks) : tasks
    },
  }
}

/** @throws PerdureError `InvalidEvent` */
export function admitPoll(input: Input<'poll'>, limits: Limits): PollRequest {
  const {
    queue,
    max = 1,
    timeoutMs = limits.askTimeoutMs,
    // 0 stands for a worker that sends no heartbeats.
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
    max: Math.min(max, limits.queueAttemptsPerRequestMax),
    timeoutMs: Math.min(timeoutMs, POLL_MS_MAX),
    leaseMs,
    activities,
    perSecond,
    worker,
    signal,
  }
}

/** Returns the tokens of the reports. @throws PerdureError `InvalidEvent` */
export function admitReports(
  { reports }: Input<'report'>,
  { queueAttemptsPerRequestMax }: Limits,
): InvocationToken[] {
  if (
    !Array.isArray(reports) ||
    reports.length > queueAttemptsPerRequestMax ||
    reports.some(report => typeof report?.token !== 'string')
  )
    throw invalid(
      'reports',
      `an array of at most ${queueAttemptsPerRequestMax} objects with a token`,
      reports,
    )
  return reports.map(({ token }) => readAttemptToken(token))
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

export type Lease = Pick<LeasedTask, 'token' | 'lease'>

export function releaseOf({ token, lease }: Lease): WorkerReport {
  return { type: 'release', token, lease }
}

/** Releases leased attempts that cannot be delivered to their worker, so that they go back into their queue. */
export async function releaseAll(api: Pick<Api, 'report'>, tasks: readonly Lease[]): Promise<[]> {
  if (tasks.length > 0) await api.report({ reports: tasks.map(releaseOf) })
  return []
}

/**
 * Turns an error into the result of a refused report.
 * @throws the error itself if it is an internal one
 */
export function refusedReport(thrown: unknown): ReportResult {
  const error = asPublicError(thrown)
  if (error === undefined) throw thrown
  return { error: toWireError(error) }
}

function applyReports(input: Input<'report'>, deps: ReportDeps): Promise<ReportResult[]> {
  const tokens = admitReports(input, deps.service.limits)
  return Promise.all(input.reports.map((report, at) => applyReport(report, tokens[at]!, deps)))
}

/** Returns `{ stop: true }` for the response to a heartbeat if the attempt is being stopped. */
export function stopRequestFor(attempt: string, { host }: Shard): { readonly stop?: true } {
  if (host.refusal !== undefined) return {}
  const token = readAttemptToken(attempt)
  const record = host.read(token.actor)?.record
  return record !== undefined && isStopping(record, token) ? { stop: true } : {}
}

/** Applies one report of a worker. It submits before its first `await`, which keeps the order of reports. */
async function applyReport(
  report: WorkerReport,
  token: InvocationToken,
  deps: ReportDeps,
): Promise<ReportResult> {
  const { service, bindings } = deps
  const { actor } = token
  try {
    // This call throws for an unknown type.
    bindings.current(idOf(actor).type)
    const { host } = deps.shard()
    if (host.refusal !== undefined) throw host.refusal
    const keyUse: KeyUse = report.isKeyUnread === true ? { isKeyUnread: true } : {}
    if (report.type === 'done' || report.type === 'beat') {
      const command =
        report.type === 'done'
          ? completionCommand(service, token, report, keyUse)
          : heartbeatCommand(service, token, report.details)
      // The cache loads the actor, so undefined means that the actor does not exist.
      if (host.cache.get(actor, service.clock.now()) === undefined)
        throw new AttemptOverError(actor, token.attempt)
      await service.submit(command).finally(() => noteReport(command, report, host))
      return report.type === 'beat' ? stopRequestFor(report.token, deps.shard()) : {}
    }
    // The work has succeeded after its timeout. Its duration is noted, so that the next attempt may get more time.
    if (report.type === 'late') {
      if (!Number.isFinite(report.tookMs)) throw invalid('tookMs', 'a number', report.tookMs)
      host.queues.returnedLate(token, report.tookMs!)
      return {}
    }
    assertLeased(host, token)
    if (report.type === 'emit')
      host.followers.notifyLive(actor, liveEventOf(report, token, service.limits), token.incarnation)
    else {
      const operation = operationOf(report, token, keyUse)
      await service.submit({ kind: 'operator', commandId: service.mintId(), target: actor, order: operation })
    }
    return {}
  } catch (thrown) {
    const refusal = refusedReport(thrown)
    const isCanceled = thrown instanceof AttemptOverError && hasNoFurtherAttempt(token, deps.shard())
    return isCanceled ? { ...refusal, canceled: true } : refusal
  }
}

/** The call of an attempt that reports its end may have been stopped meanwhile, and be listed as in doubt. */
export function noteReport(command: Command, report: Partial<WorkerReport>, host: Shard['host']): void {
  if (command.kind !== 'result') return
  const { token, outcome } = command
  host.callsInDoubt.noteReport(token, {
    hasReadKey: report.isKeyUnread !== true,
    hasTakenSignal: report.hasTakenSignal === true,
    hasReturned: outcome.status === 'done',
    output: outcome.status === 'done' ? outcome.output : undefined,
  })
}

/** Returns true if the attempt's call is over, so that no attempt follows. Returns false if that is unknown. */
function hasNoFurtherAttempt(token: InvocationToken, { host }: Shard): boolean {
  if (host.refusal !== undefined) return false
  const record = host.read(token.actor)?.record
  const invocation =
    record?.incarnation === token.incarnation ? invocationIn(record.invocations, token) : undefined
  return isCallOver(invocation && taskAt(invocation, token.task))
}

function assertLeased(host: Shard['host'], token: InvocationToken): void {
  const record = host.read(token.actor)?.record
  if (
    record?.incarnation !== token.incarnation ||
    currentTask(record.invocations, token)?.lease === undefined
  )
    throw new AttemptOverError(token.actor, token.attempt)
}

function liveEventOf(report: WorkerReport, { actor }: InvocationToken, limits: Limits): ActorEvent {
  const event = admitPayload(actor, 'an event', report.event, limits) as ActorEvent | undefined
  if (typeof event?.type !== 'string')
    throw new InvalidEventError(actor, "an event with a 'type'", typeof event)
  return event
}

function operationOf({ type, lease }: WorkerReport, token: InvocationToken, keyUse: KeyUse): Operation {
  if (type === 'handOff') return { type: 'handOff', token, ...keyUse }
  if (type !== 'release') throw invalid('type', 'done, beat, release, handOff, emit or late', type)
  if (lease === undefined || !Number.isSafeInteger(lease))
    throw invalid('lease', "the lease number that 'poll' returned for the attempt", lease)
  return { type: 'unclaim', token, lease, ...keyUse }
}
