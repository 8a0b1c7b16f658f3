/**
 * `upgradeAt: 'continueAsNew'`: the next run of a workflow begins on the newest version, in the step in which the old
 * run ends. The logic asks for the decision, and puts the effect `upgrade` between the effects of the two runs.
 *
 * Invariants: the entry holds the decision, so a replay depends neither on the option nor on the newest version. If the
 * input or a waiting event does not pass the new schemas, the step is what it would be without the option, and logs
 * why.
 */

import { normalize } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { NextRun } from '#actors/model/logic.ts'
import { defined } from '#actors/util/defined.ts'
import { required } from '#actors/util/invariant.ts'
import type { Binding } from '../actor-instance.ts'
import { type Draft, log, type RestartUpgrader } from '../draft.ts'
import type { StepDeps } from '../step-result.ts'
import { convertDelayed, type Reparser, recordedReparser, SchemaReparser } from './reparse.ts'

/**
 * Returns the upgrader for a step in which a workflow may move to another version. A child gets none, since
 * it follows its root, and neither does a start, which names its version.
 */
export function restartUpgrader(draft: Draft): RestartUpgrader | undefined {
  const { record, deps } = draft
  const { type } = draft.binding.behavior
  if (record.child !== undefined || draft.before.isNew) return undefined
  const version = deps.isReplay ? deps.recorded?.upgrade?.version : versionToAdopt(type, deps)
  if (version === undefined || version === record.version) return undefined
  return new Upgrader(draft, deps.bindings.find(type, version, [], record.address))
}

function versionToAdopt(type: string, { bindings }: StepDeps): string | undefined {
  if (!bindings.has(type)) return undefined
  const { version, migration } = bindings.current(type)
  return migration.workflow?.isAtContinueAsNew === true ? version : undefined
}

class Upgrader implements RestartUpgrader {
  readonly #draft: Draft
  readonly #binding: Binding
  #isAsked = false
  /**
   * Set once `nextRun` has succeeded: what the schemas have changed, and the converted events of timers by their
   * numbers.
   */
  #converted: { readonly reparser: Reparser; readonly delayed: ReadonlyMap<number, ActorEvent> } | undefined

  constructor(draft: Draft, binding: Binding) {
    this.#draft = draft
    this.#binding = binding
  }

  nextRun(input: unknown, mailbox: () => readonly ActorEvent[]): NextRun | undefined {
    // An entry records one upgrade, so only the first `continueAsNew` of a step is considered.
    if (this.#isAsked) return undefined
    this.#isAsked = true
    const { binding, record, deps } = this.#draft
    const { behavior } = this.#binding
    const reparser =
      deps.recorded?.upgrade === undefined
        ? new SchemaReparser(
            binding.behavior,
            behavior,
            { entropy: deps.newEntropy?.(), ...record },
            deps.limits,
          )
        : recordedReparser(deps.recorded.upgrade.reparsed)
    const stored = normalize(input)
    try {
      const next = {
        logic: required(behavior.migration.workflow, 'a workflow continues as a workflow').logic,
        input: reparser.input(stored),
        events: mailbox().map(event => reparser.event(event, 'in its mailbox')),
      }
      const delayed = new Map(
        convertDelayed(record.timers, reparser).map(timer => [timer.number, timer.event]),
      )
      this.#converted = { reparser, delayed }
      return next
    } catch (error) {
      if (!(error instanceof PerdureError)) throw error
      const message = `the workflow continues on version ${record.version}, and tries version ${behavior.version} again at its next continueAsNew: ${error.message}`
      const fields = { version: record.version, newestVersion: behavior.version }
      log(this.#draft, { level: 'warn', fields, message })
      return undefined
    }
  }

  apply(): void {
    const draft = this.#draft
    const { record } = draft
    const { reparser, delayed } = required(
      this.#converted,
      'a logic changes its version after it has got its next run',
    )
    const { behavior, generation } = this.#binding
    const reparsed = reparser.changed
    record.timers = record.timers.map(timer => ({
      ...timer,
      event: delayed.get(timer.number) ?? timer.event,
    }))
    draft.addSize(reparsed)
    draft.binding = this.#binding
    record.version = behavior.version
    if (generation === undefined) delete record.generation
    else record.generation = generation
    draft.decisions.changeVersion({ version: behavior.version, ...defined({ reparsed }) })
  }
}
