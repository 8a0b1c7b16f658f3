/**
 * Keeps the results of calls that began before a failure and succeeded after it, so that a retry does not repeat them.
 *
 * A retry takes the actor back to its state before the failure. The **undone** steps are the steps that the retry takes
 * back: the step in which the failure reached the actor, and all later ones.
 */

import type { ResultCommand } from '#actors/model/command.ts'
import type { Invocation, Task } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { revive, sourceOf, taskSource } from '../../engine/index.ts'
import type { ReplayedStep } from '../replayed-steps.ts'
import { endsStoppedWork, invocationOf, resultIn } from './failure.ts'

interface ParallelResults {
  /** The undone steps. In the state before the first of them, the items that succeeded later are already done. */
  readonly undone: readonly ReplayedStep[]
  /** The results that complete an invocation. The resumed actor gets them again. */
  readonly results: ReadonlySet<ResultCommand>
}

export function withParallelResults(undone: readonly ReplayedStep[]): ParallelResults {
  const { before } = undone[0]!
  const results = new Set<ResultCommand>()
  // Work that was stopped may have returned early, so it runs again under its key.
  const successes = undone
    .slice(1)
    .filter(step => !endsStoppedWork(step) && !invocationOf(step)?.isStopping)
    .flatMap(step => resultIn(step) ?? [])
    .filter(({ outcome }) => outcome.status === 'done')
  if (before === undefined || successes.length === 0) return { undone, results }
  const { record, binding } = before
  const invocations = itemsOf(record.invocations).map((invocation): Invocation => {
    const own = successes.filter(({ token }) => token.epoch === invocation.epoch)
    // A started actor reports its end again by itself, as a child does.
    const isStart = taskSource(sourceOf(binding.logic, invocation))?.kind === 'start'
    if (own.length === 0 || invocation.tasks.length === 0 || isStart) return invocation
    const tasks: Task[] = [...invocation.tasks]
    // A success marks its task as done, unless it is the last one that the invocation needs. The actor's code must get
    // that result in a step, so the result is applied again. Meanwhile the task is `parked`, which is the state of a
    // task that must not run, because its result is on its way.
    let unfinished = tasks.filter(({ state }) => state !== 'done').length
    for (const result of own) {
      const { task: index, attempt } = result.token
      const { output } = result.outcome as { readonly output: unknown }
      if (--unfinished > 0) tasks[index] = { input: undefined, attempt, state: 'done', output }
      else {
        tasks[index] = { ...tasks[index]!, attempt, state: 'parked' }
        results.add(result)
      }
    }
    return { ...invocation, tasks }
  })
  return {
    undone: undone.with(0, { ...undone[0]!, before: revive({ ...record, invocations }, binding) }),
    results,
  }
}
