/**
 * Runs a task for each item of an array and collects all results, including failures. The output has one settled result for
 * each item, in the order of the input.
 */

import {
  type AnyActorLogic,
  type AnyStateMachine,
  type EventObject,
  fromPromise,
  type InputFrom,
  type OutputFrom,
  type PromiseActorLogic,
} from 'xstate'
import { behaviour } from '../actors/definition.js'
import { SetupError } from '../actors/errors.js'
import { limits } from '../actors/limits.js'
import type { TaskSource } from '../actors/logic.js'
import { OptionNames } from '../actors/option-names.js'
import { never } from './activity.js'
import { integer } from './activity-policy.js'
import type { AnyDefinition } from './definition-types.js'
import { eachChild } from './each-child.js'
import { isMachine } from './logic-kind.js'
import { promiseSource } from './promise-source.js'
import { eachChildStructure, eachStructure } from './source-structure.js'
import { sourceTag, tagged } from './source-tag.js'

export interface EachOptions {
  /** How many items are processed at once. */
  readonly concurrency?: number
}

const EACH_OPTIONS = new OptionNames<EachOptions>('each', { concurrency: true })

type ChildOf<Given> = Given extends AnyDefinition ? Given['machine'] : Given

/**
 * Logic that runs an activity, an ask, plain promise logic, a machine or a workflow for every item of its input.
 * @throws SetupError `InvalidDefinition` for other logic or a bad concurrency.
 */
export function each<Output, Input, Live extends EventObject>(
  logic: PromiseActorLogic<Output, Input, Live>,
  options?: EachOptions,
): PromiseActorLogic<PromiseSettledResult<Output>[], readonly Input[]>
export function each<const Child extends AnyStateMachine | AnyDefinition>(
  child: Child,
  options?: EachOptions,
): PromiseActorLogic<PromiseSettledResult<OutputFrom<ChildOf<Child>>>[], readonly InputFrom<ChildOf<Child>>[]>
export function each(given: AnyActorLogic | AnyDefinition, options: EachOptions = {}): AnyActorLogic {
  EACH_OPTIONS.assertForSetup(options)
  const concurrency = integer('concurrency', options.concurrency, limits.eachConcurrency, 1)
  const child = childIn(given)
  if (child !== undefined)
    return eachChild(child, concurrency, eachChildStructure(child, options.concurrency))
  const logic = given as AnyActorLogic
  const of = taskOf(logic)
  const whole = fromPromise<PromiseSettledResult<unknown>[], readonly unknown[]>(({ input, signal, self }) =>
    settleAll(input, concurrency, runnerOf(of, signal, `${self.sessionId}/${self.id}`)),
  )
  return tagged(whole, { kind: 'each', of, concurrency }, eachStructure(logic, of, options.concurrency))
}

/** The machine or workflow to run as a child; undefined for other logic. */
function childIn(given: AnyActorLogic | AnyDefinition): AnyActorLogic | undefined {
  if (isMachine(given)) return given
  const defined = (given as Partial<AnyDefinition> | undefined)?.[behaviour]
  if (defined === undefined) return undefined
  if (defined.kind !== 'store') return (given as AnyDefinition).machine
  throw new SetupError(
    'InvalidDefinition',
    `each: the store '${defined.type}' never ends, so it has no result`,
  )
}

function taskOf(logic: object): TaskSource {
  const source = sourceTag(logic) ?? promiseSource(logic)
  if (source?.kind === 'activity' || source?.kind === 'ask' || source?.kind === 'start') return source
  throw new SetupError(
    'InvalidDefinition',
    `each expects an activity, an ask, a start, promise logic, a machine or a workflow, found ${source?.kind ?? 'other logic'}`,
  )
}

/** Runs one item under plain `createActor`: once, without retries. */
function runnerOf(task: TaskSource, signal: AbortSignal, key: string) {
  return async (input: unknown, index: number): Promise<unknown> => {
    if (task.kind === 'ask')
      throw new Error(`asks('${task.actorType}', '${task.selector}') needs a Perdure runtime`)
    if (task.kind === 'start') throw new Error(`starts('${task.actorType}') needs a Perdure runtime`)
    const idempotencyKey = `${key}/${index}`
    const nothing = () => {}
    const token = idempotencyKey
    const rest = { attempt: 1, heartbeat: nothing, emit: nothing, token, elsewhere: never }
    return task.run({ input, signal, idempotencyKey, ...rest })
  }
}

async function settleAll(
  items: readonly unknown[],
  concurrency: number,
  run: (input: unknown, index: number) => Promise<unknown>,
): Promise<PromiseSettledResult<unknown>[]> {
  const results: PromiseSettledResult<unknown>[] = []
  let next = 0
  const worker = async () => {
    for (let index = next++; index < items.length; index = next++) {
      const [result] = await Promise.allSettled([run(items[index], index)])
      results[index] = result
    }
  }
  await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, worker))
  return results
}
