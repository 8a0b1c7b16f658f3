/** What an upgrade to a workflow needs besides `migrate`: the values that its state holds, and the check of a replay. */

import type { ActorEvent } from '../../actors/model/command.js'
import type { Conversion, OldActor, WorkflowMigration } from '../../actors/model/definition.js'
import { assertNotRunning, kindOf } from '../statechart/migration/resume-machine.js'
import { BEGINNING } from '../workflow/body.js'
import { nameOf } from '../workflow/pending-waits.js'
import { type Outcome, RecordedSteps } from '../workflow/recorded-steps.js'
import { readWorkflowState, writeWorkflowState } from '../workflow/stored-workflow.js'
import { RESUME, type WorkflowActorLogic } from '../workflow/workflow-logic.js'

export function workflowMigration(logic: WorkflowActorLogic, isAtContinueAsNew: boolean): WorkflowMigration {
  return {
    logic,
    isAtContinueAsNew,
    resumption: { type: 'timer', id: RESUME, event: { type: RESUME } },
    convert,
    assertReplays: (old, state) => assertReplays(logic, old, state),
  }
}

function convert(old: OldActor, conversion: Conversion, isReplayed: boolean): Uint8Array {
  if (old.behavior.kind !== 'workflow') return old.record.state
  const { recorded, data } = readWorkflowState(old.record.state)
  const events = data.events.map(event => conversion.event(event, 'in its mailbox'))
  const { head } = isReplayed ? convertSteps(recorded, conversion) : recorded
  return writeWorkflowState(head, { ...data, events })
}

function convertSteps(recorded: RecordedSteps, conversion: Conversion): RecordedSteps {
  const converted = (outcome: Outcome): Outcome => {
    if ('error' in outcome) return outcome
    const { id, output } = outcome
    if (id === BEGINNING) return { id, output: conversion.input(output) }
    if (nameOf(id) !== 'receive' || output === undefined) return outcome
    return { ...outcome, output: conversion.event(output as ActorEvent, 'that it has received') }
  }
  return recorded
    .read()
    .reduce(
      (steps, row) => steps.with({ ...row, outcomes: row.outcomes.map(converted) }),
      RecordedSteps.none(),
    )
}

function assertReplays(logic: WorkflowActorLogic, { behavior, record }: OldActor, bytes: Uint8Array): void {
  const { address, invocations, children, timers } = record
  const state = logic.decode(bytes)
  const difference =
    logic.replayProblem(state, address)?.message.replace(CONTEXT_OF_DIFFERENCE, '') ??
    timeOutDifference(logic, state, address, new Set(timers.map(({ id }) => id)))
  if (difference !== undefined)
    throw new Error(
      `its steps differ under the new version: ${difference}. Guard the change with patched('…'), ` +
        "or give the new version upgradeAt: 'continueAsNew' or a 'migrate'",
    )
  assertNotRunning(
    address,
    [...invocations, ...children].filter(
      ({ src }) => kindOf(logic.source(src)) !== kindOf(behavior.logic.source(src)),
    ),
  )
}

/** What a replay says before and after the difference is about code that was changed within its version. */
const CONTEXT_OF_DIFFERENCE =
  /^the code of this workflow changed while it was running: |\. Guard the change .*$/gs

/** The timers of the record stay as they are, so a pending `receive` can neither gain nor lose its time-out. */
function timeOutDifference(
  logic: WorkflowActorLogic,
  state: ReturnType<WorkflowActorLogic['decode']>,
  self: string,
  timers: ReadonlySet<string>,
): string | undefined {
  if (state.data.receives.length === 0) return undefined
  const { waits } = logic.replayedBody(state, self)
  const changed = waits.all.find(
    ({ id, types, timer }) => types !== undefined && timers.has(id) !== (timer?.effect !== undefined),
  )
  if (changed === undefined) return undefined
  const [was, is] = timers.has(changed.id) ? ['with', 'without'] : ['without', 'with']
  return `it waits for ${changed.types!.join(', ')} ${was} a time-out, but the code waits ${is} one`
}
