/**
 * Reads the compensations of a workflow from its state, and reopens those that have failed.
 *
 * A retry cannot go back to such a failure, since the older compensations have run after it. Instead the error is removed from the
 * recorded steps. In a replay the compensation then still waits for its call, while the older ones keep their results.
 */
import type { Address } from '../../actors/model/address.js'
import type { RecordedCompensations, Reopened } from '../../actors/model/logic.js'
import type { Body, BodyDefinition } from './body.js'
import { COMPENSATING, type Outcome, POSTPONED } from './recorded-steps.js'
import { replayedBody, restoredBody } from './replay.js'
import { writeWorkflowState } from './stored-workflow.js'
import { dataOf, type WorkflowState } from './workflow-data.js'

/** @param bodyOf returns the body in memory, which is at that state or a later one */
export function recordedCompensations(
  definition: BodyDefinition,
  bodyOf: (state: WorkflowState) => Body | undefined,
): RecordedCompensations<WorkflowState> {
  return {
    // A running body saves decoding all recorded steps.
    haveBegun: state => bodyOf(state)?.scheduler.isRunning !== true && state.recorded.has(COMPENSATING),
    count(state, self) {
      try {
        const { scheduler } = restoredBody(definition, state, self)
        return scheduler.isRunning ? scheduler.undoCount : undefined
      } catch {
        return undefined
      }
    },
    reopened: (state, self) => reopened(definition, state, self),
  }
}

function reopened(definition: BodyDefinition, ended: WorkflowState, self: Address): Reopened {
  const { compensations } = replayedBody(definition, ended, self).scheduler
  if (compensations === undefined) throw new Error('its code no longer runs them')
  const replacements = new Map<string, readonly Outcome[]>()
  for (const ids of compensations.failedCalls)
    for (const id of ids) replacements.set(id, id === ids.at(-1) ? [{ id: POSTPONED, output: id }] : [])
  const recorded = ended.recorded.flatMap(outcome => replacements.get(outcome.id) ?? outcome)
  const body = replayedBody(definition, { recorded, data: ended.data }, self)
  const waits = body.waits.pending.all.filter(({ kind, timer }) => (kind ?? timer?.effect) !== undefined)
  return { state: writeWorkflowState(recorded.head, dataOf(body)), waits: waits.map(({ id }) => id) }
}
