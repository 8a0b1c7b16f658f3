/**
 * Exports of this folder: behaviours for the runtime, and the functions that machine files use.
 */
export { type ActivityArguments, activity } from './activity.js'
export {
  type ActivityOptions,
  activityPolicy,
  integer,
  RETRY_OPTIONS,
  type RetryOptions,
} from './activity-policy.js'
export { type AskOptions, asks, type Question } from './asks.js'
export { BATCH_TYPE, type BatchActor, batchActor, queryOf } from './batch/batch-workflow.js'
export type {
  ApplyReply,
  ApplyRequest,
  BatchContext,
  BatchInput,
  BatchOrder,
  BatchQuery,
  BatchReach,
} from './batch/types.js'
export {
  type DefinitionOptions,
  defineActor,
  type MachineDefinition,
  type StoreDefinition,
} from './define-actor.js'
export type { ActorDefinition, AnyDefinition, Searchable, Selectors } from './definition-types.js'
export { runDeterministically, type WindowContext } from './deterministic-window.js'
export { type EachOptions, each } from './each.js'
export { frozenLogic } from './frozen-logic.js'
export { GROUP_TYPE, type GroupEvent, groupActor } from './group/group-actor.js'
export {
  available,
  type EventResult,
  type GroupSource,
  type GroupState,
  isWanted,
  type LogRange,
  leasesOf,
  oldestPending,
  PENDING_MAX,
  type PendingEvent,
} from './group/group-state.js'
export { machineLogic, referenceLogic } from './machine-logic.js'
export { type Relocated, relocateMachine } from './migration/relocate.js'
export { seedWithActor } from './random.js'
export { type ReadableState, readableState } from './readable-state.js'
export { ref } from './ref.js'
export { isReservedType } from './reserved-events.js'
export { tickOf } from './schedule/activities.js'
export { isPlan, SCHEDULE_TYPE, type ScheduleActor, scheduleActor } from './schedule/schedule-actor.js'
export { assertPattern, type Missed, type Pattern, problemOfNew } from './schedule/ticks.js'
export type { ScheduleContext, SchedulePlan, ScheduleReach } from './schedule/types.js'
export { type Start, starts } from './starts.js'
export { type StateNames, stateNames } from './state-names.js'
export type { StoreActorLogic, StoreActorSnapshot, StoreConfig } from './store-actor.js'
export { storeLogic } from './store-logic.js'
export { isWorkflowMistake } from './workflow/steps.js'
export { endingIn } from './workflow/stored-workflow.js'
export type { NoEvent, Step, StepRequest, WorkflowLogic, WorkflowSteps } from './workflow/types.js'
export { workflow } from './workflow/workflow.js'
