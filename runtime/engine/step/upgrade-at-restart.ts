/**
 * `upgradeAt: 'continueAsNew'`: the next run of a workflow begins on the newest version, in the step in which the old run ends.
 * The logic asks for the decision, and puts the effect `upgrade` between the effects of the two runs.
 *
 * Invariants: the entry holds the decision, so a replay depends neither on the option nor on the newest version. If the input or a
 * waiting event does not pass the new schemas, the step is what it would be without the option, and logs why.
 */

import { normalize } from '../../../actors/codec/codec.js'
import { PerdureError } from '../../../actors/errors/errors.js'
import type { ActorEvent } from '../../../actors/model/command.js'
import type { RestartUpgrade } from '../../../actors/model/commit.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { NextRun } from '../../../actors/model/logic.js'
import { defined } from '../../../actors/util/defined.js'
import type { Binding } from './actor-instance.js'
import type { StepDeps } from './application.js'
import type { Draft, RestartUpgrader } from './draft.js'
import { convertDelayed, type Reparser, recordedReparser, SchemaReparser } from './reparse.js'

/** Undefined if the actor stays on its version in this step. A child has the version of its root, and a start the one that it names. */
export function restartUpgrader(draft: Draft, deps: StepDeps): RestartUpgrader | undefined {
  if (draft.binding.hasNoCode) return undefined
  const { type, migration } = draft.binding.behavior
  if (migration.workflow === undefined || draft.child !== undefined || draft.isStartEntry) return undefined
  const version = deps.isReplay === true ? deps.upgrade?.version : versionToAdopt(type, deps)
  if (version === undefined || version === draft.version) return undefined
  return new Upgrader(draft, deps.bindings.find(type, version, [], draft.address), deps.upgrade)
}

function versionToAdopt(type: string, { bindings, format }: StepDeps): string | undefined {
  if (format < FORMAT_OF.workflowUpgrades || !bindings.has(type)) return undefined
  const { version, migration } = bindings.current(type)
  return migration.workflow?.isAtContinueAsNew === true ? version : undefined
}

class Upgrader implements RestartUpgrader {
  readonly #draft: Draft
  readonly #binding: Binding
  readonly #recorded: RestartUpgrade | undefined
  /** Set when the logic first asks. */
  #reparser: Reparser | undefined
  /** The converted events of the timers, by their numbers. */
  #delayed: ReadonlyMap<number, ActorEvent> | undefined

  constructor(draft: Draft, binding: Binding, recorded: RestartUpgrade | undefined) {
    this.#draft = draft
    this.#binding = binding
    this.#recorded = recorded
  }

  nextRun(input: unknown, mailbox: () => readonly ActorEvent[]): NextRun | undefined {
    if (this.#reparser !== undefined) return undefined
    const draft = this.#draft
    const { behavior } = this.#binding
    const reparser =
      this.#recorded === undefined
        ? new SchemaReparser(draft.binding.behavior, behavior, draft)
        : recordedReparser(this.#recorded.reparsed)
    this.#reparser = reparser
    const stored = normalize(input)
    try {
      const next = {
        logic: behavior.migration.workflow!.logic,
        input: reparser.input(stored),
        events: mailbox().map(event => reparser.event(event, 'in its mailbox')),
      }
      this.#delayed = new Map(convertDelayed(draft.timers, reparser).map(one => [one.number, one.event]))
      return next
    } catch (error) {
      if (!(error instanceof PerdureError)) throw error
      const message = `the workflow continues on version ${draft.version}, and tries version ${behavior.version} again at its next continueAsNew: ${error.message}`
      const fields = { version: draft.version, newestVersion: behavior.version }
      draft.act({ address: draft.address, line: { level: 'warn', fields, message } })
      return undefined
    }
  }

  apply(): void {
    const draft = this.#draft
    const reparsed = this.#reparser!.changed
    draft.mayUse(FORMAT_OF.workflowUpgrades)
    draft.timers = draft.timers.map(one => ({ ...one, event: this.#delayed!.get(one.number) ?? one.event }))
    draft.addSize(reparsed)
    draft.changeVersion(this.#binding, { version: this.#binding.behavior.version, ...defined({ reparsed }) })
  }
}
