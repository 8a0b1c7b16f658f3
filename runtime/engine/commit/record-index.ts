/** Derives the index fields of a record. */

import type { RecordIndex } from '../../../actors/model/commit.js'
import { type ActorRecord, dueAtOf, earliestTasks, type Invocation } from '../../../actors/model/record.js'
import { type ById, SharedList } from '../../../actors/util/shared-list.js'
import type { ActorInstance } from '../step/actor-instance.js'
import type { Writable } from '../step/application.js'

export function indexOf(instance: ActorInstance): RecordIndex {
  const { record, state, binding } = instance
  const snapshot = binding.logic.snapshot(state)
  const { hasWork, isRetrying, retryDueAt } = workIn(record.invocations)
  const index: Writable<RecordIndex> = {
    value: snapshot.value,
    tags: listOf(snapshot.tags),
    hasWork,
  }
  if (record.attributes !== undefined) index.attributes = record.attributes
  if (record.quarantine !== undefined) {
    index.quarantined = true
    return index
  }
  if (isRetrying) index.retrying = true
  const timerDueAt = earliestTimer(record)
  if (Number.isFinite(timerDueAt)) index.timerDueAt = timerDueAt
  if (Number.isFinite(retryDueAt)) index.retryDueAt = retryDueAt
  return index
}

interface Work {
  readonly hasWork: boolean
  readonly isRetrying: boolean
  readonly retryDueAt: number
}

function workIn(invocations: ById<Invocation>): Work {
  if (!(invocations instanceof SharedList)) return workOf(invocations)
  const groups = invocations.byKey.mapGroups(workOf)
  return {
    hasWork: groups.some(({ hasWork }) => hasWork),
    isRetrying: groups.some(({ isRetrying }) => isRetrying),
    retryDueAt: Math.min(...groups.map(({ retryDueAt }) => retryDueAt)),
  }
}

function workOf(invocations: readonly Invocation[]): Work {
  let hasWork = false
  let isRetrying = false
  let retryDueAt = Number.POSITIVE_INFINITY
  for (const invocation of invocations) {
    const tasks = earliestTasks(invocation)
    hasWork ||= tasks.length === 0
    for (const task of tasks) {
      // A linked actor reports its own end, so waiting for it is not pending work.
      hasWork ||= task.state !== 'linked'
      isRetrying ||= task.state === 'waiting'
      retryDueAt = Math.min(retryDueAt, dueAtOf(task, invocation) ?? retryDueAt)
    }
  }
  return { hasWork, isRetrying, retryDueAt }
}

const NO_TAGS: readonly string[] = []

function listOf(tags: ReadonlySet<string>): readonly string[] {
  return tags.size === 0 ? NO_TAGS : [...tags]
}

function earliestTimer({ timers }: ActorRecord): number {
  let earliest = Number.POSITIVE_INFINITY
  for (const { dueAt } of timers) if (dueAt < earliest) earliest = dueAt
  return earliest
}
