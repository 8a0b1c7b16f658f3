/**
 * Continues an ended actor from a `ResumePoint` (actors/model/revision.ts).
 *
 * Invariants: unfinished tasks begin again under a new epoch, so that a late result of an earlier attempt is dropped, but
 * under their old idempotency keys. Children keep their epochs, and with them the references that others have to them.
 */

import { decode } from '../../../actors/codec/codec.js'
import { PerdureError } from '../../../actors/errors/errors.js'
import type { Command, InvocationToken } from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import { type ActorRecord, endOf, type PlainInvocation, type Task } from '../../../actors/model/record.js'
import type { ResumePoint, ResumptionCommand } from '../../../actors/model/revision.js'
import { type ActorInstance, revive } from './actor-instance.js'
import type { StepDeps } from './application.js'
import { applyEffects, resumeChild } from './apply-effects.js'
import { Draft } from './draft.js'
import { beginAgain, restoredTimer } from './restored-work.js'

interface ResumeStep extends StepDeps {
  readonly at: number
  readonly trace: string | undefined
  /** Applies a command within the step. */
  perform(draft: Draft, command: Command): void
}

/** @throws the error that refuses the operation */
export function resumed(before: ActorInstance, order: ResumptionCommand['order'], step: ResumeStep): Draft {
  const { record } = before
  if (order.type === 'resume') return resumePrepared(record, order.token, step)
  if (step.isReplay !== true && endOf(record) !== order.end) throw hasChanged(record)
  if (order.type === 'reset') return resume(record, order.point, step)
  const draft = new Draft(before, step)
  draft.mayUse(FORMAT_OF.resume)
  draft.resumePoint = order.point
  return draft
}

/** Resumes a child or a started actor from its stored point. It will report its end under `token`. */
function resumePrepared(record: ActorRecord, token: InvocationToken, step: ResumeStep): Draft {
  const { child, link, resumePoint } = record
  if (resumePoint === undefined || (child?.token ?? link)?.actor !== token.actor) throw hasChanged(record)
  return resume(
    { ...record, ...(child ? { child: { ...child, token } } : { link: token }) },
    resumePoint,
    step,
  )
}

function hasChanged({ address: actorId }: ActorRecord): PerdureError {
  const message = `${actorId} was not resumed: it was reset or started again while the retry was being prepared`
  return new PerdureError('NotHandled', message, { actorId })
}

function resume(ended: ActorRecord, encoded: Uint8Array, step: ResumeStep): Draft {
  const point = decode(encoded) as ResumePoint
  const { version, status, state } = point
  const { attributes: _, resumePoint: __, ...rest } = ended
  const freed = new Set(point.freedIds)
  // All are copied: the journal reuses the bytes of a list whose first and last item it has seen.
  const recent = ended.recent.filter(({ commandId }) => !freed.has(commandId)).map(one => ({ ...one }))
  const record = { ...rest, version, status, state, recent, timers: [], invocations: [], children: [] }
  const draft = new Draft(revive(record, step.bindings.of(record)), step)
  draft.mayUse(FORMAT_OF.resume)
  draft.terminated = point.terminated
  draft.cancelled = point.cancelled
  if (point.start !== undefined) applyEffects(draft, draft.begin(point.start.input))
  // An actor that keeps its end only reports it again.
  else if (status !== 'active') applyEffects(draft, [])
  else continueWork(draft, point, step)
  draft.handled = true
  return draft
}

function continueWork(draft: Draft, point: ResumePoint, { perform }: ResumeStep): void {
  const hasResult = new Set(point.commands.map(one => (one.kind === 'result' ? one.token.epoch : undefined)))
  draft.timers = point.timers.map(timer => restoredTimer(draft, timer))
  draft.invocations = point.invocations.filter(({ epoch }) => hasResult.has(epoch))
  draft.children = point.children
  for (const invocation of point.invocations)
    if (!hasResult.has(invocation.epoch))
      beginAgain(draft, { ...invocation, epoch: ++draft.epoch, tasks: withFirstBegun(draft, invocation) })
  for (const child of point.children) if (!hasResult.has(child.epoch)) resumeChild(draft, child)
  draft.addSize([draft.timers, draft.invocations])
  if (draft.binding.logic.items !== undefined) applyEffects(draft, draft.resumeFailedItems())
  for (const command of point.commands) if (draft.status === 'active') perform(draft, command)
}

/** As many of the queued tasks begin as the invocation runs at once. */
function withFirstBegun({ binding }: Draft, { src, tasks }: PlainInvocation): readonly Task[] {
  const source = binding.logic.source(src)
  let slots = source?.kind === 'each' ? source.concurrency : 1
  return tasks.map(task => (task.state === 'queued' && slots-- > 0 ? { ...task, state: 'ready' } : task))
}
