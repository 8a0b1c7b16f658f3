/** The response of the verb `timeline`: a window of an actor's history as rows of states, steps, timers, children and events. */

import type { TracedErrorValue } from '../errors/errors.ts'
import { CALLER_CHANNELS } from '../model/caller.ts'
import {
  anything,
  array,
  type Described,
  described,
  integer,
  number,
  object,
  oneOf,
  string,
  typed,
} from './schema.ts'

/** Entries in a window for which no `limit` is given. */
export const TIMELINE_ENTRIES = 100

/**
 * When a row or an attempt began and ended. The fields of its beginning or its end are absent if that lies outside of
 * the window. Those of its beginning are also absent if it is known only from a replay.
 */
const span = {
  seq: described(integer, 'The entry with which it began.'),
  startedAt: number,
  endSeq: described(integer, 'The entry with which it ended.'),
  endedAt: number,
  error: typed<TracedErrorValue>({ type: 'object' }),
}

const TimelineAttempt = object(
  {
    attempt: integer,
    status: described(
      oneOf('running', 'done', 'failed', 'lost', 'stopped'),
      '`lost`: its process ended. `stopped`: the actor stopped waiting for it, or its worker returned it to the queue.',
    ),
  },
  {
    ...span,
    worker: described(string, 'The worker that ran it; for a failed attempt in a cluster, also the member.'),
  },
)
export type TimelineAttempt = Described<typeof TimelineAttempt>

const TimelineRow = object(
  {
    key: described(
      string,
      'A row without `seq` continues the unfinished row of this key in the window before.',
    ),
    kind: described(
      oneOf('state', 'wait', 'activity', 'ask', 'actor', 'child', 'timer', 'event', 'operation', 'end'),
      '`wait`: a workflow waits for an event. `actor`: it has started another root actor.',
    ),
    name: string,
    status: described(
      oneOf(
        'running',
        'waiting',
        'paused',
        'queued',
        'done',
        'failed',
        'stopped',
        'unhandled',
        'unreceived',
        'held',
        'unknown',
      ),
      'At the end of the window. `waiting`: for its next attempt. `paused`: until it is settled. `unreceived`: a workflow ended without receiving the event.',
    ),
  },
  {
    ...span,
    id: described(string, 'The id of the invocation, child or timer.'),
    invokedIn: described(
      string,
      'While a machine is in parallel states: the state that has this step or timer.',
    ),
    task: described(integer, 'Index of the item, within an `each`.'),
    actor: described(string, 'The child, the actor that was started or asked, or the sender of an event.'),
    dueAt: described(number, 'When the timer or the next attempt is due.'),
    caller: described(
      object({ via: oneOf(...CALLER_CHANNELS) }, { name: string, reason: string }),
      'Who asked for the event or operation.',
    ),
    isOneWay: described(typed<true>({ const: true }), 'For an `ask`: it is a `sends`, which has no answer.'),
    isExpected: described(
      typed<true>({ const: true }),
      "For an `unhandled` event: the actor has no code for its type, and its definition's `unhandled` allows that.",
    ),
    input: anything,
    omittedInputBytes: described(
      integer,
      'The size of an input that was too large for the history. If the row has `input`, that is not from the history.',
    ),
    isInputWithheld: described(
      typed<true>({ const: true }),
      'The call has the option `keepInput: false`, so its input is not shown.',
    ),
    output: anything,
    isShortened: described(
      typed<true>({ const: true }),
      'The page was too large for its input or result. A window of that one entry has it.',
    ),
    inferred: described(
      typed<true>({ const: true }),
      "For an end: the journal no longer has its result, so today's code has computed it.",
    ),
    attempts: array(TimelineAttempt),
  },
)
export type TimelineRow = Described<typeof TimelineRow>

export const Timeline = object(
  {
    after: described(integer, 'The window holds the entries after this one.'),
    to: described(integer, 'The last entry of the window.'),
    firstSeq: described(integer, 'The oldest entry that is kept.'),
    lastSeq: described(integer, "The actor's newest entry."),
    rows: array(TimelineRow),
  },
  {
    incomplete: described(
      string,
      'Why entries could not be replayed. Their rows show only what the history has stored.',
    ),
  },
)
export type Timeline = Described<typeof Timeline>
