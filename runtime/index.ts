/** The public exports of `perdure`. */
export { PerdureError, type RequestErrorCode, SetupError, type SetupErrorCode } from '../actors/errors.js'
export type { QueueOptions } from '../actors/queues.js'
export type {
  ActivityArguments,
  ActivityOptions,
  ActorDefinition,
  ActorDefinition as Definition,
  AnyDefinition,
  Start,
  Step,
  StepRequest,
  WorkflowLogic,
  WorkflowSteps as Steps,
  WorkflowSteps,
} from '../machines/index.js'
export { activity, asks, defineActor, each, ref, starts, workflow } from '../machines/index.js'
export type {
  Consumer,
  ConsumerGroup,
  ConsumerGroupOptions,
  ConsumerGroupStatus,
  ConsumerOptions,
  EventDelivery,
} from './client/groups/types.js'
export type {
  ActorHandle,
  Applied,
  BatchHandle,
  Client,
  DurableSnapshot,
  EventTimeRuntime,
  HistoryEntry,
  Listed,
  ListedSchedule,
  ListOptions,
  PendingWork,
  Query,
  Receipt,
  Runtime,
  Schedule,
  ScheduleOptions,
  Wait,
} from './client/types.js'
export { createRuntime, type RuntimeOptions } from './compose.js'
export { type ConnectOptions, connect } from './connect.js'
export type { InspectOptions, InspectQuery } from './console/options.js'
export { createWorker, type Worker, type WorkerOptions } from './worker/create-worker.js'
