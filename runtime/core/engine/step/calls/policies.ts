/**
 * Lets a replay use the retry policies and deadlines that were in force at its step, although they may change within a
 * version.
 *
 * An entry holds the values that its step read and that differ from a baseline. For an activity, the baseline is
 * `DEFAULT_POLICY`. For an ask, it is the **original** policy, with which the version first ran and which the journal
 * keeps.
 *
 * Entries of edition 1 have the original policy as the baseline of an activity too. So the original policy of an
 * activity has the defaults of that edition.
 */

import { digest } from '#actors/codec/digest.ts'
import { DEFAULT_POLICY } from '#actors/model/default-policy.ts'
import {
  type ActivityPolicy,
  type ActivitySource,
  type ActorLogic,
  POLICY_FIELDS,
  type Policies,
  type PolicyField,
  type PolicyValues,
  type Source,
  type TaskSource,
} from '#actors/model/logic.ts'
import type { Invocation } from '#actors/model/record.ts'

/**
 * What an invocation runs. The source of an inline step has only its policy: `ActorLogic.inlineStep` gives its
 * function.
 */
export function sourceOf(logic: ActorLogic | undefined, { src, inline }: Invoked): Source | undefined {
  if (inline === undefined) return logic?.source(src)
  return Object.keys(inline).length === 0 ? INLINE : withValues(INLINE, inline)
}

export type Invoked = Pick<Invocation, 'src' | 'inline'>

const INLINE: TaskSource = {
  kind: 'activity',
  policy: { ...DEFAULT_POLICY, once: false, queue: undefined },
  run: () => Promise.reject(new Error('the function of an inline step must be taken from its run')),
}

/** The source of an invocation's tasks: the source itself, or that of each item for an `each`. */
export function taskSource(source: Source | undefined): TaskSource | undefined {
  if (source === undefined || source.kind === 'child') return undefined
  return source.kind === 'each' ? source.of : source
}

/** Returns the activity that an invocation runs. Undefined if it runs something else, or its code is missing. */
export function activityOf(logic: ActorLogic, invoked: Invoked): ActivitySource | undefined {
  const source = taskSource(sourceOf(logic, invoked))
  return source?.kind === 'activity' ? source : undefined
}

/**
 * Whether the activity is a call to a model, or has declared that it is harmless to repeat and to stop. `pauseAfterMs`
 * alone does not say so: a service that never forgets a key still pays again under a new one.
 */
export function isHarmlessToRepeat(logic: ActorLogic, src: string): boolean {
  const source = activityOf(logic, { src })
  if (source?.isInternal) return true
  return source?.policy.pauseAfterMs === Number.POSITIVE_INFINITY && source.policy.inDoubt === 'ignore'
}

/** The policies of a logic's activities and asks, and of its children's, by their paths of source names. */
export function policiesOf(logic: ActorLogic, path = '', ancestors: readonly ActorLogic[] = []): Policies {
  if (ancestors.includes(logic)) return {}
  return Object.fromEntries(
    (logic.sourceNames ?? []).flatMap(name => {
      const source = logic.source(name)
      if (source?.kind === 'child')
        return Object.entries(policiesOf(source.logic, `${path}${name}/`, [...ancestors, logic]))
      const values = originalValuesOf(taskSource(source))
      return values === undefined ? [] : [[path + name, values] as const]
    }),
  )
}

/** The values that the journal keeps as the original policy of a source. */
export function originalValuesOf(source: TaskSource | undefined): PolicyValues | undefined {
  if (source?.kind === 'ask') return { timeoutMs: source.timeoutMs }
  if (source?.kind !== 'activity') return undefined
  const policy = { ...source.policy, ...source.policy.edition1 }
  return Object.fromEntries(Object.entries(policy).filter(([name]) => Object.hasOwn(POLICY_FIELDS, name)))
}

/** By source name, the fields whose values have changed, with the original values. A source that was added has none. */
export type ChangedPolicies = ReadonlyMap<
  string,
  { readonly fields: readonly string[]; readonly original: PolicyValues }
>

/**
 * Compares a logic's policies with the originals. Returns undefined if none has changed.
 *
 * @param srcs the logic's path from the root
 */
export function changedPolicies(
  logic: ActorLogic,
  srcs: readonly string[],
  originals: Policies,
): ChangedPolicies | undefined {
  const changed = (logic.sourceNames ?? []).flatMap(name => {
    const path = [...srcs, name].join('/')
    const original = Object.hasOwn(originals, path) ? originals[path]! : {}
    const fields = Object.entries(originalValuesOf(taskSource(logic.source(name))) ?? {})
      .filter(([field, value]) => digest(value) !== digest(original[field as PolicyField]))
      .map(([field]) => field)
    return fields.length === 0 ? [] : [[name, { fields, original }] as const]
  })
  return changed.length === 0 ? undefined : new Map(changed)
}

/** Picks the given fields from the source's policy. */
export function pickValues(source: TaskSource, fields: readonly string[]): PolicyValues {
  return Object.fromEntries(
    Object.entries(originalValuesOf(source) ?? {}).filter(([name]) => fields.includes(name)),
  )
}

export function withValues(source: TaskSource, values: PolicyValues): TaskSource {
  if (source.kind === 'activity') return { ...source, policy: { ...source.policy, ...values } }
  return source.kind === 'ask' ? { ...source, ...values } : source
}

/** The values of those of `fields` that differ from `DEFAULT_POLICY`. Undefined if none does. */
export function nonDefaultValues(
  policy: ActivityPolicy,
  fields: readonly PolicyField[],
): PolicyValues | undefined {
  let values: PolicyValues | undefined
  for (const field of fields) {
    // Only asks have `timeoutMs`.
    if (field === 'timeoutMs') continue
    const differs =
      field === 'nonRetryable' ? policy[field].length > 0 : policy[field] !== DEFAULT_POLICY[field]
    if (differs) values = { ...values, [field]: policy[field] }
  }
  return values
}
