/** What an upgrade to a workflow needs besides `migrate`: the values that its state holds, and the check of a replay. */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { Conversion, OldActor, WorkflowMigration } from '#actors/model/definition.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { Timer } from '#actors/model/record.ts'
import { assertNotRunning, kindOf } from '../statechart/migration/resume-machine.ts'
import type { Body } from '../workflow/body.ts'
import { InferredInputs } from '../workflow/legacy.ts'
import { nameOf } from '../workflow/pending-waits.ts'
import { BEGINNING, type Outcome, type RecordedSteps } from '../workflow/recorded-steps.ts'
import { strictlyReplayedBody } from '../workflow/replay.ts'
import { readWorkflowState, writeWorkflowState } from '../workflow/stored-workflow.ts'
import type { WorkflowState } from '../workflow/workflow-data.ts'
import { RESUME, type WorkflowActorLogic } from '../workflow/workflow-logic.ts'
import { repeatedSteps } from './repeated-steps.ts'
import { keptWaitNotes } from './wait-notes.ts'

export function workflowMigration(logic: WorkflowActorLogic, isAtContinueAsNew: boolean): WorkflowMigration {
  return {
    logic,
    isAtContinueAsNew,
    resumption: { type: 'timer', id: RESUME, event: { type: RESUME } },
    convert,
    assertReplays: (old, state) => assertReplays(logic, old, state),
    keptWaits: (old, state, timers) => keptWaitNotes(logic, old, state, timers),
    repeatedSteps: (old, state, context) => repeatedSteps(logic, old, state as WorkflowState, context),
  }
}

/**
 * Converts the values in a workflow's state to the new version's schemas: the events in its mailbox and, if the new
 * version replays the run, its input and received events.
 */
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
    // A `receive` that has timed out has no event to convert.
    if (nameOf(id) !== 'receive' || output === undefined) return outcome
    return { ...outcome, output: conversion.event(output as ActorEvent, 'that it has received') }
  }
  return recorded.flatMap(converted)
}

/** Throws unless the new version replays the run with the same steps, inputs and time-outs. */
function assertReplays(logic: WorkflowActorLogic, old: OldActor, bytes: Uint8Array): void {
  const { address, invocations, children } = old.record
  try {
    const state = logic.decode(bytes)
    const problem = logic.replayProblem(state, address)
    // A problem with `missed` only warns that the run would continue without a part of the change. It does not refuse
    // the upgrade by itself, so the strict replay below decides.
    if (problem !== undefined && problem.missed === undefined) throw problem
    assertSameTimeOuts(
      strictlyReplayedBody(logic.definition, state, address, inferredInputs(old)),
      old.record.timers,
    )
  } catch (cause) {
    const difference = toErrorValue(cause).message.replace(AROUND_DIFFERENCE, '')
    throw new Error(
      `its steps differ under the new version: ${difference}. Guard the change with patched('…'), ` +
        "or give the new version upgradeAt: 'continueAsNew' or a 'migrate'",
      { cause },
    )
  }
  // The work in progress continues under the new version, so its source must still be of the same kind.
  const isChanged = ({ src }: { readonly src: string }): boolean =>
    kindOf(logic.source(src)) !== kindOf(old.behavior.logic.source(src))
  assertNotRunning(address, [...invocations, ...children].filter(isChanged))
}

/**
 * Matches the advice before and after the difference in a replay's error. That advice is for an edit within a version.
 */
const AROUND_DIFFERENCE =
  /^the code of this workflow changed while it was running: |\. Guard the change .*$/gs

/**
 * For a run with rows that have no input hashes, takes the inputs from a replay with the old code. Returns undefined if
 * all rows have hashes.
 */
function inferredInputs({ behavior, record }: OldActor): InferredInputs | undefined {
  const state = readWorkflowState(record.state)
  const rows = state.recorded.read()
  if (rows.every(({ rules }) => rules >= PAST_FORMAT_OF.inputHashes)) return undefined
  const inputs = new InferredInputs(rows.flatMap(row => row.inputs ?? []))
  const logic = behavior.migration.workflow!.logic as WorkflowActorLogic
  try {
    strictlyReplayedBody(logic.definition, state, record.address, inputs)
  } catch {
    // The upgrade may be the repair of old code that was edited. Its inputs count as far as it replays.
  }
  // So far `inputs` has collected what the replay gave it. From now on it compares a replay with those inputs.
  inputs.isComplete = true
  return inputs
}

/** The timers of the record stay as they are, so a pending `receive` can neither gain nor lose its time-out. */
function assertSameTimeOuts({ waits }: Body, timers: readonly Timer[]): void {
  const set = new Set(timers.map(({ id }) => id))
  for (const { id, types, timer } of waits.pending.all) {
    // Only a `receive` has `types`. `set` says whether the record has a timer for it, and `timer.effect` whether the
    // new code has set one.
    if (types === undefined || set.has(id) === (timer?.effect !== undefined)) continue
    const [was, is] = set.has(id) ? ['with', 'without'] : ['without', 'with']
    throw new Error(`it waits for ${types.join(', ')} ${was} a time-out, but the code waits ${is} one`)
  }
}
