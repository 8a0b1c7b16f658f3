/**
 * Implements the two steps that a workflow imports instead of taking them from its tools: `step`, which is an activity
 * written where it is called, and `sleep`.
 */

import { inspect, types } from 'node:util'
import type { ActivityPolicy } from '#actors/model/logic.ts'
import type { Duration } from '#actors/options/duration.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import type { Time } from '#actors/options/time.ts'
import { isReservedType } from '../common/schemas.ts'
import type { ActivityArguments } from '../invoke/activity.ts'
import { type ActivityOptions, type Lookup, userPolicy } from '../invoke/activity-policy.ts'
import { nameOf } from './pending-waits.ts'
import { runningMaker, WorkflowMistake } from './steps.ts'
import type { Step } from './types.ts'

/**
 * The options of `step`. They are `input` and the options of `activity`, except those for queues, concurrency and rate.
 */
export interface StepOptions<Input = undefined, Output = never>
  extends Pick<
    ActivityOptions,
    | 'retry'
    | 'attemptMs'
    | 'overallMs'
    | 'heartbeatMs'
    | 'once'
    | 'onStop'
    | 'inDoubt'
    | 'harmless'
    | 'keepInput'
  > {
  /**
   * A value that is stored with the step and passed to its function. A replay checks that the code still passes the
   * same value. Give an `input` to steps in loops, to payments, and to steps that use a value which another branch may
   * change.
   */
  readonly input?: Input
  /** Asks the called service whether the step has taken effect, as the option `lookup` of an activity does. */
  readonly lookup?: Lookup<NoInfer<Input>, Output>
}

const NAME_CHARS_MAX = 200
const USE_ACTIVITY = 'queues and limits need an activity()'
const STEP_OPTIONS = new OptionNames<StepOptions>(
  'step',
  {
    input: true,
    retry: true,
    attemptMs: true,
    overallMs: true,
    heartbeatMs: true,
    once: true,
    lookup: true,
    onStop: true,
    inDoubt: true,
    harmless: true,
    keepInput: true,
  },
  {
    others: 'refuse',
    refused: {
      queue: USE_ACTIVITY,
      concurrency: USE_ACTIVITY,
      perSecond: USE_ACTIVITY,
      limitKey: USE_ACTIVITY,
      limitGroup: USE_ACTIVITY,
      priority: USE_ACTIVITY,
    },
  },
)
const POLICY_WITHOUT_OPTIONS = userPolicy()

/**
 * Runs a function as an activity of the calling workflow. The function is retried if it fails, and its result is
 * recorded. It may read the workflow's variables, but must not change them, because a replay uses the recorded result
 * and does not run the function again.
 *
 * @example
 * const receipt = yield* step('charge', ({ idempotencyKey }) => payments.charge(cents, idempotencyKey), {
 *   input: cents,
 * })
 */
export function step<Output, Input = undefined>(
  name: string,
  run: (call: ActivityArguments<Input>) => PromiseLike<Output> | Output,
  options?: StepOptions<Input, NoInfer<Output>>,
): Step<Output> {
  const maker = runningMaker('step')
  assertName(name)
  if (typeof run !== 'function' || types.isGeneratorFunction(run)) {
    // `step('name', work())` passes a promise by mistake. If that promise is rejected, the process must not end.
    if (types.isPromise(run)) run.catch(() => {})
    throw new WorkflowMistake(
      `step '${name}': expected a plain or async function, as in step('${name}', () => work()), found ${inspect(run, { depth: -1 })}`,
    )
  }
  const policy =
    options === undefined ? POLICY_WITHOUT_OPTIONS : policyOf(name, options as StepOptions<unknown>)
  return maker.make(name, {
    kind: 'call',
    name,
    input: options?.input,
    inline: { kind: 'activity', policy, run: call => Promise.resolve(run(call as ActivityArguments<Input>)) },
  })
}

/**
 * Makes the calling workflow wait for a duration or until a time, for years if necessary.
 *
 * @example
 * yield* sleep('3d')
 */
export function sleep(until: Duration | Time): Step<void> {
  return runningMaker('sleep').sleep(until)
}

function assertName(name: string): void {
  if (typeof name !== 'string' || name === '' || name.length > NAME_CHARS_MAX || /\p{Cc}/u.test(name))
    throw new WorkflowMistake(
      `step: expected a name of 1 to ${NAME_CHARS_MAX} printable characters, found ${inspect(name, { maxStringLength: 40 })}`,
    )
  // A workflow's state value is the name of the step that it waits for, and `done` once it has returned. With a step of
  // that name, `waitFor('done')` would end too early.
  if (name === 'sleep' || name === 'receive' || name === 'done' || isReservedType(name))
    throw new WorkflowMistake(`step: the name '${name}' is reserved: choose another`)
  if (nameOf(name) !== name)
    throw new WorkflowMistake(
      `step: the name '${name}' ends like the id of a repeated step, with a dot and a number: pass values in the option 'input'`,
    )
}

function policyOf(name: string, options: StepOptions<unknown>): ActivityPolicy {
  try {
    STEP_OPTIONS.assertForSetup(options)
    const { input: _, ...others } = options
    return Object.keys(others).length === 0
      ? POLICY_WITHOUT_OPTIONS
      : userPolicy(others as ActivityOptions<unknown>)
  } catch (cause) {
    throw new WorkflowMistake(`step '${name}': ${(cause as Error).message}`, { cause })
  }
}
