/**
 * Lists the activities of definitions, and checks the names by which tests, workers and the option `queues`
 * refer to them.
 */

import { COMPUTED_QUEUE, type QueueSettings, queueName } from '#actors/contract/queues.ts'
import { SetupError } from '#actors/errors/errors.ts'
import { minifiedProgram } from '#actors/errors/renamed-classes.ts'
import { type Behavior, behavior, type Definition } from '#actors/model/definition.ts'
import type { ActivitySource, ActorLogic } from '#actors/model/logic.ts'
import { suggestion, type WarningLogger } from '#actors/options/option-names.ts'
import { nearestFirst, nearMiss } from '#actors/util/similar-names.ts'
import { taskSource } from './policies.ts'

type Named = readonly [name: string, activity: ActivitySource, caller: ActorLogic]

/** All activities of these types, including those of older versions, of children, and under an `each`. */
export function activitiesOf(types: readonly Behavior[]): Named[] {
  const found: Named[] = []
  for (const logic of allLogicsOf(types))
    for (const name of logic.sourceNames ?? []) {
      const task = taskSource(logic.source(name))
      if (task?.kind === 'activity') found.push([name, task, logic])
    }
  return found
}

/** The names under which these types and their children run anything but an activity, such as a child or an ask. */
export function otherSourceNames(types: readonly Behavior[]): string[] {
  return allLogicsOf(types).flatMap(logic =>
    (logic.sourceNames ?? []).filter(name => taskSource(logic.source(name))?.kind !== 'activity'),
  )
}

/**
 * Returns the `Behavior` of each definition. Values that are not definitions are skipped, since `Bindings` reports
 * them.
 */
export function behaviorsOf(actors: readonly Definition[]): Behavior[] {
  return Array.isArray(actors) ? actors.flatMap(actor => actor?.[behavior] ?? []) : []
}

/** Whether one of these types or of their children may have inline steps, whose names are not known in advance. */
export function hasUndeclaredSteps(types: readonly Behavior[]): boolean {
  return allLogicsOf(types).some(logic => logic.hasUndeclaredSteps)
}

function allLogicsOf(types: readonly Behavior[]): ActorLogic[] {
  const logics = new Set<ActorLogic>(types.flatMap(logicsOf))
  // The loop also visits the logics that it adds, and so finds children at any depth.
  for (const logic of logics)
    for (const name of logic.sourceNames ?? []) {
      const source = logic.source(name)
      if (source?.kind === 'child') logics.add(source.logic)
    }
  return [...logics]
}

function logicsOf({ logic, previous }: Behavior): ActorLogic[] {
  return [logic, ...previous.flatMap(logicsOf)]
}

/** The names of a type's activities by their queues. */
export function queuesOf(type: Behavior): Record<string, string[]> {
  const queues = new Map<string, Set<string>>()
  for (const [name, { policy }] of activitiesOf([type])) {
    const queue = queueName(policy)
    if (queue !== undefined) queues.getOrInsert(queue, new Set()).add(name)
  }
  return Object.fromEntries([...queues].map(([queue, names]) => [queue, [...names]]))
}

/** Returns a phrase such as `expected one of 'a', 'b'`, with the name most similar to `asked` first. */
export function expectedOneOf(asked: string, names: Iterable<string>): string {
  const quoted = nearestFirst(asked, names).map(name => `'${name}'`)
  return quoted.length === 0 ? 'there is none' : `expected one of ${quoted.join(', ')}`
}

/** Warns of options that are valid, but have no effect with these definitions, or in this build of them. */
export function warnOfIgnoredOptions(
  actors: readonly Definition[],
  queues: QueueSettings | undefined,
  logger: WarningLogger,
): void {
  warnOfUnusedQueues(actors, queues, logger)
  for (const behavior of behaviorsOf(actors)) warnOfUnawaitedStops(behavior, logger)
  const activities = activitiesOf(behaviorsOf(actors))
  const minified = minifiedProgram(activities.flatMap(([, { policy }]) => policy.nonRetryableClasses ?? []))
  if (minified !== undefined) logger.warn({}, minified)
}

/**
 * Warns of activities with `onStop: 'wait'` that a machine invokes, since only a workflow can delay a stop. A machine
 * may share the activity with a workflow, so this is no error.
 */
function warnOfUnawaitedStops(definition: Behavior, logger: WarningLogger): void {
  const { type } = definition
  // The method `refusal` tells the callers apart: a workflow's logic has it, and a machine's does not.
  const ignored = activitiesOf([definition]).filter(
    ([, { policy }, caller]) => policy.onStop === 'wait' && caller.refusal === undefined,
  )
  for (const activity of new Set(ignored.map(([name]) => name)))
    logger.warn(
      { type, activity },
      `onStop: 'wait' of activity '${activity}' is ignored in '${type}': only a workflow waits for a stopped attempt, and a machine ` +
        'leaves its state at once. Stay in the state until onDone or onError, or move the step and its compensation into a workflow',
    )
}

/**
 * Warns of the settings of a queue that no activity is on. Other members of a cluster may have such activities, so this
 * is no error.
 */
function warnOfUnusedQueues(
  actors: readonly Definition[],
  settings: QueueSettings | undefined,
  logger: WarningLogger,
): void {
  if (typeof settings !== 'object') return
  const used = behaviorsOf(actors).flatMap(type => Object.keys(queuesOf(type)))
  // An activity whose queue is computed from its input may be on any queue.
  if (used.includes(COMPUTED_QUEUE)) return
  for (const queue of Object.keys(settings).filter(name => !used.includes(name)))
    logger.warn(
      { queue },
      `queues.${queue} is ignored: no activity is on that queue${suggestion(queue, used)}`,
    )
}

/**
 * Compares the names of a worker's activities with those of the runtime. A worker may be deployed before the
 * definitions that use it, so an unknown name only causes a warning. It is refused if it looks like a
 * misspelling of an activity that the worker does not serve. A name that differs only in digits counts as
 * another version, not as a misspelling.
 *
 * @param queues the activities of each of the runtime's types, by queue
 * @throws SetupError `InvalidDefinition`
 */
export function checkServedNames(
  queue: string,
  served: readonly string[],
  queues: readonly Readonly<Record<string, readonly string[]>>[],
  logger: WarningLogger,
): void {
  const all = queues.flatMap(Object.entries<readonly string[]>)
  // The runtime has no queues, or a proxy before it has refused `describe`.
  if (all.length === 0) return
  const known = new Set(
    all.flatMap(([name, activities]) => (name === queue || name === COMPUTED_QUEUE ? activities : [])),
  )
  if (known.size === 0) {
    const expected = expectedOneOf(queue, new Set(all.map(([name]) => name)))
    return logger.warn(
      { queue },
      `the runtime has no activity on queue '${queue}', so this worker gets no work: ${expected}`,
    )
  }
  const unserved = [...known].filter(name => !served.includes(name))
  for (const name of served.filter(queue => !known.has(queue))) {
    const problem = `the runtime has no activity '${name}' on queue '${queue}'`
    const meant = nearMiss(
      name,
      unserved.filter(other => withoutVersion(other) !== withoutVersion(name)),
    )
    if (meant !== undefined)
      throw new SetupError('InvalidDefinition', `createWorker: ${problem}: did you mean '${meant}'?`, {
        queue,
        activity: name,
        meant,
      })
    logger.warn(
      { queue, activity: name },
      `${problem}, so this worker gets no work for it: ${expectedOneOf(name, known)}`,
    )
  }
}

/** Removes the numbers from a name, so that `chargeV2`, `charge_3` and `charge` are equal. */
function withoutVersion(name: string): string {
  return name.replace(/[-_]?[vV]?\d+/g, '')
}
