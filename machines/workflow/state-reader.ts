/** The `StateReader` for the stored form of workflows and agents. */

import type { StateReader } from '../../actors/model/logic.js'
import {
  awaitedEventsIn,
  callsIn,
  endingIn,
  hasRecordedSteps,
  isWorkflowState,
  mailboxIn,
  relocateWorkflow,
  stepNamesIn,
  withoutRecordedSteps,
  withoutUnreceivedCalls,
} from './stored-workflow.js'

export const workflowReader: StateReader = {
  visible: withoutRecordedSteps,
  isReplayable: hasRecordedSteps,
  ending: state => endingIn(withoutRecordedSteps(state)),
  mailbox: mailboxIn,
  awaitedEvents: awaitedEventsIn,
  calls: callsIn,
  withoutUnreceivedCalls,
  stepNames: stepNamesIn,
  relocated: relocateWorkflow,
}

/** For a state whose logic is not at hand: the `reader` that this logic has. */
export function readerOf(state: Uint8Array): StateReader | undefined {
  return isWorkflowState(state) ? workflowReader : undefined
}
