/** What an actor waits for, as its record has it: activities, timers, children. */
import { childAddress } from '../../actors/address.js'
import type { ActorLogic } from '../../actors/logic.js'
import type { ActorRecord, Invocation, Task, TaskState } from '../../actors/record.js'
import type { ActorView, PendingView, TimerView } from '../../actors/views.js'
import { taskSource } from '../engine/step/apply-effects.js'

/** A field is absent where there is nothing of it. */
export type WaitingView = Pick<ActorView, 'pending' | 'timers' | 'children'>

const shownStates: Readonly<Record<TaskState, PendingView['state'] | undefined>> = {
  offered: 'queued',
  ready: 'running',
  started: 'running',
  asked: 'running',
  linked: 'running',
  waiting: 'waiting',
  elsewhere: 'elsewhere',
  queued: 'queued',
  parked: 'parked',
  done: undefined,
  failed: undefined,
}

/** @param logic the actor's, where its definition is at hand: it knows how often an activity is tried. */
export function waitingView(record: ActorRecord, logic?: ActorLogic): WaitingView {
  const pending = record.invocations.flatMap(one => pendingIn(one, logic))
  const timers = record.timers.map(timerView)
  const children = record.children.map(({ id }) => childAddress(record.address, id))
  return {
    ...(pending.length > 0 && { pending }),
    ...(timers.length > 0 && { timers }),
    ...(children.length > 0 && { children }),
  }
}

function pendingIn({ id, src, startedAt, tasks }: Invocation, logic: ActorLogic | undefined): PendingView[] {
  const source = taskSource(logic?.source(src))
  const attempts = source?.kind === 'activity' ? source.policy.attempts : undefined
  return tasks.flatMap((task, index) => {
    const state = shownStates[task.state]
    if (state === undefined) return []
    return {
      id,
      src,
      state,
      since: startedAt,
      ...(tasks.length > 1 && { task: index }),
      ...(attempts !== undefined && { attempts }),
      ...attemptOf(task),
    }
  })
}

function attemptOf({ attempt, state, dueAt, error }: Task): Pick<PendingView, 'attempt' | 'dueAt' | 'error'> {
  return {
    attempt,
    ...(dueAt !== undefined && state !== 'offered' && { dueAt }),
    ...(error !== undefined && { error }),
  }
}

function timerView({ id, event, dueAt, to }: ActorRecord['timers'][number]): TimerView {
  return {
    id,
    event: event.type,
    ...(Number.isFinite(dueAt) && { dueAt }),
    ...(to !== undefined && { to }),
  }
}
