/** Derives the index fields of a record. */
import type { RecordIndex } from '../../../actors/model/commit.js'
import { type ActorRecord, type Invocation, isRetrying } from '../../../actors/model/record.js'
import type { ActorInstance } from '../step/actor-instance.js'
import type { Writable } from '../step/draft.js'

export function indexOf(instance: ActorInstance): RecordIndex {
  const { record, state, binding } = instance
  const snapshot = binding.logic.snapshot(state)
  const index: Writable<RecordIndex> = {
    value: snapshot.value,
    tags: listOf(snapshot.tags),
    owes: record.invocations.some(isPendingWork),
  }
  if (record.attributes !== undefined) index.attributes = record.attributes
  if (record.quarantine !== undefined) {
    index.quarantined = true
    return index
  }
  if (isRetrying(record)) index.retrying = true
  const timerDueAt = earliestTimer(record)
  const retryDueAt = earliestRetry(record)
  if (Number.isFinite(timerDueAt)) index.timerDueAt = timerDueAt
  if (Number.isFinite(retryDueAt)) index.retryDueAt = retryDueAt
  return index
}

/** A linked actor reports its own end, so waiting for it is not pending work. */
function isPendingWork({ tasks }: Invocation): boolean {
  return tasks.length === 0 || tasks.some(task => task.state !== 'linked')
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

function earliestRetry({ invocations }: ActorRecord): number {
  let earliest = Number.POSITIVE_INFINITY
  for (const { tasks, deadlineAt } of invocations)
    for (const task of tasks) {
      if (task.state === 'waiting' || task.state === 'elsewhere') earliest = Math.min(earliest, task.dueAt!)
      else if (task.state === 'asked' || task.state === 'offered') earliest = Math.min(earliest, deadlineAt)
    }
  return earliest
}
