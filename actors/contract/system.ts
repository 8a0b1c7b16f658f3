/** Responses of the verbs `system` and `doctor`. Times are milliseconds since 1970. */

import { STORED_NAME } from '../model/stored-names.ts'
import {
  array,
  boolean,
  type Described,
  described,
  integer,
  number,
  object,
  oneOf,
  record,
  string,
} from './schema.ts'

const LoadSample = object(
  {
    at: described(number, 'When the period began.'),
    commands: described(integer, 'Entries that were committed.'),
    failures: described(integer, 'Those of them that are a failed step or a failed attempt.'),
    histogram: described(
      array(integer),
      'Entries by the time from the first step of their batch until it was durable: item i up to 2^(i/2) / 8 ms.',
    ),
  },
  { p50Ms: number, p99Ms: number },
)
export type LoadSample = Described<typeof LoadSample>

const LoadView = object({
  since: described(number, 'Nothing is known before this: a runtime started, or a shard moved.'),
  periodMs: integer,
  samples: described(
    array(LoadSample),
    'Completed periods, oldest first. Those without a commit are left out.',
  ),
})
export type LoadView = Described<typeof LoadView>

export const QueueView = object(
  {
    activity: string,
    waiting: integer,
    waitedMs: described(number, 'How long the first waiting attempt has waited.'),
    running: integer,
    leased: described(integer, 'Those of `running` that workers hold.'),
    isElsewhere: described(boolean, 'Only workers may run it.'),
  },
  {
    queue: described(string, 'Absent for an activity that only has limits.'),
    isComputed: described(boolean, 'A function of the input names the queue, so `redact` hides the name.'),
    isPartial: described(boolean, 'More attempts may wait than are counted.'),
    hasWorker: described(boolean, 'Whether a worker has polled or held a lease in the last seconds.'),
    workers: described(array(string), 'The names of those that have polled.'),
    concurrency: described(number, 'The lower limit of queue and activity.'),
    perSecond: number,
  },
)
export type QueueView = Described<typeof QueueView>

const ScheduleView = object(
  {
    id: string,
    address: string,
    type: described(string, 'The type that it starts.'),
    cron: string,
    timeZone: string,
    ticks: described(array(number), 'The next ticks; none while it is paused.'),
    started: integer,
    skipped: integer,
    failed: integer,
  },
  {
    paused: described(string, 'The reason.'),
    last: described(string, 'Key of the actor that it started last.'),
    failure: string,
  },
)
export type ScheduleView = Described<typeof ScheduleView>

const Lag = object(
  { unread: integer, isPartial: described(boolean, 'Counting stopped early, so there may be more.') },
  { oldestAt: described(number, 'When the first unread event was published.') },
)
export type Lag = Described<typeof Lag>

const GroupView = object(
  {
    name: string,
    address: string,
    type: described(string, 'The type whose events it reads.'),
    offset: string,
    handled: integer,
    deadLettered: integer,
    pending: described(integer, 'Events that were read and are not acknowledged.'),
    retrying: integer,
  },
  {
    events: array(string),
    shards: described(array(string), 'In a cluster, in place of `offset`: one for each shard.'),
    behind: described(integer, 'Slow actors with further events, which `lag` does not count.'),
    syncedAt: described(number, 'When a consumer last stored progress.'),
    lag: described(Lag, 'Events that it has not read. Absent if the event log cannot be read from here.'),
  },
)
export type GroupView = Described<typeof GroupView>

export const SourceView = object(
  {
    name: string,
    stream: string,
    state: described(
      oneOf('reading', 'paused', 'failing', 'waiting', 'stopped'),
      '`waiting`: for an operator. `stopped`: no process reads it.',
    ),
    sequence: described(integer, 'All messages up to this one have taken effect.'),
    missed: described(integer, 'Messages that were removed from the stream unread, at most.'),
  },
  {
    lag: described(integer, 'Messages that have not taken effect yet.'),
    oldestAt: described(number, 'When the oldest message that is being delivered was stored.'),
    missedAt: number,
    subjects: described(array(string), 'The subject filters with which it has read.'),
    problem: described(string, 'Why it fails or waits.'),
  },
)
export type SourceView = Described<typeof SourceView>

const MemberView = object({
  id: string,
  // A member gets no shards while it is leaving (`draining`), its clock is wrong (`skewed`), or it cannot read the
  // storage format that the others write (`outdated`).
  state: oneOf('active', 'draining', 'skewed', 'outdated'),
  host: string,
  pid: integer,
  since: number,
  silentMs: described(number, 'Time since its last heartbeat.'),
  versions: record(string),
})
export type MemberView = Described<typeof MemberView>

const ShardView = object(
  { shard: integer },
  {
    owner: string,
    standby: string,
    position: described(integer, 'Absent if its owner did not say.'),
    commandsWaiting: integer,
  },
)
export type ShardView = Described<typeof ShardView>

const CatchUpView = object(
  {
    since: number,
    inputs: described(
      array(string),
      'What is not read yet: `cluster`, `outbox`, `backup`, or `source:` and a name.',
    ),
  },
  { until: described(number, 'When the timers fire at the latest. Absent while a source waits for a fix.') },
)
export type CatchUpView = Described<typeof CatchUpView>

const DeployPassView = object({
  since: number,
  visited: integer,
  total: described(integer, 'The root actors that were active when the pass began.'),
  elsewhere: described(
    array(string),
    'The versions whose actors are not visited yet, because only another member has that version.',
  ),
})
export type DeployPassView = Described<typeof DeployPassView>

export const SystemView = object(
  {
    at: number,
    schedules: array(ScheduleView),
    groups: array(GroupView),
    notices: described(array(string), 'What is missing from this response, and why.'),
  },
  {
    /**
     * `position` and the four fields after it are absent unless all shards have responded. Without a running runtime,
     * only `position` is present.
     */
    position: integer,
    commandsWaiting: integer,
    activitiesRunning: integer,
    load: LoadView,
    queues: array(QueueView),
    cluster: object({ members: array(MemberView), shards: array(ShardView) }),
    queuedEvents: described(
      object({ count: integer, longest: array(object({ actor: string, count: integer })) }),
      'Stored events that wait until their actor has room, and the longest queues. Absent if there are none.',
    ),
    sources: described(array(SourceView), 'Absent if there are none.'),
    catchingUp: described(array(CatchUpView), 'One for each shard whose timers wait for stored input.'),
    deployPasses: described(
      array(DeployPassView),
      'One for each shard that is still checking its waiting actors.',
    ),
  },
)
export type SystemView = Described<typeof SystemView>

export const Finding = object(
  {
    about: string,
    verdict: described(
      oneOf('good', 'note', STORED_NAME.warning, 'bad'),
      '`bad`: data is lost or work has stopped, or soon will. `note`: information.',
    ),
    found: string,
  },
  { advice: string },
)
export type Finding = Described<typeof Finding>
