/** The upgrade of an agent. Its state does not depend on its settings, so the state is kept as it is. */

import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Migration, OldActor, Resumed } from '#actors/model/definition.ts'
import { decideEdition, stepFormat } from '#actors/model/formats.ts'
import type { StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { timeText } from '#actors/model/upgrade-note.ts'
import { assertNotRunning } from '../statechart/migration/resume-machine.ts'
import { isWorkflowState, readWorkflowState } from '../workflow/stored-workflow.ts'
import type { AgentData } from './state.ts'
import { timerKeys } from './transition.ts'

interface AgentMigration extends Migration {
  /** The setting of this version, which an upgrade to a later version compares with its own. */
  readonly idleMs: number | undefined
}

export function agentMigration(idleMs: number | undefined): AgentMigration {
  return {
    isDefined: true,
    idleMs,
    run({ record: { address, state, invocations, children } }) {
      const stored = isWorkflowState(state) ? readWorkflowState(state) : undefined
      // This refuses both a state that is not a workflow's, and a state with recorded steps.
      if (stored?.recorded.length !== 0)
        throw new InvalidEventError(
          address,
          'an agent that was started in format 4 or later',
          'an older agent or another kind of actor',
        )
      // An open tool call names what runs it, and the new version may not have that. So the upgrade is also refused for
      // calls that have not started. Those that are running are among `invocations` and `children`.
      const calls = (stored.data.context as AgentData).answer?.calls ?? []
      const open = calls.filter(call => call.state !== 'running').map(call => ({ id: call.toolCallId }))
      assertNotRunning(address, [...invocations, ...children, ...open])
      return null
    },
    resume(_, old, step) {
      const { state, timers } = old.record
      return { state, invocations: [], timers, effects: [], ...idleTimerAfterUpgrade(old, idleMs, step) }
    },
  }
}

/** Starts the timer of `idleMs` if an idle conversation has none. A timer that is running keeps its time. */
function idleTimerAfterUpgrade(
  { record, behavior }: OldActor,
  idleMs: number | undefined,
  step: StepContext,
): Partial<Pick<Resumed, 'effects' | 'notes'>> {
  const running = record.timers.find(({ id }) => id === 'idle')
  if (running !== undefined) {
    const oldIdleMs = (behavior.migration as Partial<AgentMigration>).idleMs
    const note = {
      message:
        "the conversation keeps the timer of its old 'idleMs'. The new setting applies after its next answer",
      detail: `it ends at ${timeText(running.dueAt)}`,
    }
    return { notes: ({ hasOldCode }) => (hasOldCode && oldIdleMs === idleMs ? [] : [note]) }
  }
  if (idleMs === undefined || !timerKeys(readWorkflowState(record.state).data.context as AgentData).idle)
    return {}
  // An entry of edition 1, or from before that format, replays without the timer.
  if (decideEdition(step) === 2 && stepFormat(step) >= PAST_FORMAT_OF.upgradedIdleTimers)
    return { effects: [{ type: 'timer', id: 'idle', delayMs: idleMs, event: { type: 'idle' } }] }
  return {}
}
