/**
 * The table that says what becomes of an event that its actor has not taken. A row is the reason (verdict.ts), and a
 * column is the sender (sender.ts). carry-out.ts acts on the result, and the manual's tables are generated from here.
 *
 * Not every cell can be reached. Above all, `unhandled: 'refuse'` does not apply to a delayed event, which therefore
 * gets the row that it would get without that option.
 */

import type { Sender, SilentSender, WaitingSender } from './sender.ts'
import type { Verdict } from './verdict.ts'

export type Fate =
  /** The event gets an entry, and the client's response has `handled: false`. */
  | 'told'
  /** The event gets an entry, and the asking actor gets its answer from the unchanged state. */
  | 'answer'
  /** The event gets an entry, and nothing else happens. */
  | 'nothing'
  /** Like `nothing` or `told`, with a warning in the log. */
  | 'log'
  /** The event is refused, and its sender gets the error. A retried letter stays as it is. */
  | 'error'
  /** The event is refused, and becomes a dead letter. An actor that waits for it also gets the error. */
  | 'letter'
  /** The event gets an entry, and also becomes a dead letter. */
  | 'both'
  /** The machine keeps the event until its work has ended. */
  | 'deferred'
  /** The actor keeps the event until it is retried, released or fixed. */
  | 'held'

interface Table<Column> {
  readonly senders: readonly Column[]
  readonly rows: Readonly<Record<Verdict, readonly Fate[]>>
}

// biome-ignore format: a table
const IF_SENDER_WAITS: Table<WaitingSender> = {
  senders:         ['send',     'ask',      'batch',    'crashed',  'asks',   'calls',  'retried'],
  rows: {
    ignored:       ['told',     'told',     'told',     'told',     'answer', 'answer', 'nothing'],
    guarded:       ['told',     'told',     'told',     'told',     'answer', 'answer', 'error'],
    unknown:       ['told',     'told',     'told',     'told',     'error',  'answer', 'error'],
    otherState:    ['told',     'told',     'told',     'told',     'answer', 'answer', 'error'],
    early:         ['error',    'error',    'error',    'error',    'answer', 'answer', 'error'],
    late:          ['deferred', 'deferred', 'deferred', 'deferred', 'answer', 'answer', 'deferred'],
    doubleClick:   ['log',      'log',      'log',      'log',      'answer', 'answer', 'error'],
    harmlessClick: ['log',      'log',      'log',      'log',      'answer', 'answer', 'error'],
    refused:       ['error',    'error',    'error',    'error',    'error',  'error',  'error'],
    invalid:       ['error',    'error',    'error',    'error',    'letter', 'error',  'error'],
    threw:         ['error',    'error',    'error',    'letter',   'letter', 'letter', 'letter'],
    ended:         ['error',    'error',    'error',    'error',    'error',  'error',  'error'],
    failed:        ['held',     'error',    'error',    'held',     'error',  'error',  'held'],
    quarantined:   ['error',    'error',    'held',     'held',     'held',   'held',   'error'],
    suspended:     ['held',     'error',    'held',     'held',     'held',   'held',   'error'],
  },
}

// biome-ignore format: a table
const IF_NOBODY_WAITS: Table<SilentSender> = {
  senders:         ['stream',   'delayed',  'sendTo',   'sends',    'parent',   'child',    'itself',  'deferred'],
  rows: {
    ignored:       ['nothing',  'nothing',  'nothing',  'nothing',  'nothing',  'nothing',  'nothing', 'nothing'],
    guarded:       ['nothing',  'nothing',  'nothing',  'nothing',  'nothing',  'nothing',  'nothing', 'both'],
    unknown:       ['log',      'log',      'both',     'letter',   'nothing',  'nothing',  'nothing', 'letter'],
    otherState:    ['both',     'nothing',  'both',     'both',     'nothing',  'nothing',  'nothing', 'both'],
    early:         ['both',     'both',     'both',     'both',     'both',     'nothing',  'nothing', 'both'],
    late:          ['deferred', 'deferred', 'deferred', 'deferred', 'deferred', 'deferred', 'nothing', 'deferred'],
    doubleClick:   ['both',     'both',     'both',     'both',     'both',     'both',     'both',    'both'],
    harmlessClick: ['log',      'log',      'log',      'log',      'log',      'log',      'log',     'log'],
    refused:       ['letter',   'nothing',  'letter',   'letter',   'letter',   'letter',   'letter',  'letter'],
    invalid:       ['letter',   'letter',   'letter',   'letter',   'letter',   'letter',   'letter',  'letter'],
    threw:         ['letter',   'letter',   'letter',   'letter',   'letter',   'letter',   'letter',  'letter'],
    ended:         ['letter',   'nothing',  'both',     'letter',   'nothing',  'nothing',  'nothing', 'letter'],
    failed:        ['held',     'nothing',  'held',     'held',     'held',     'held',     'held',    'held'],
    quarantined:   ['held',     'held',     'held',     'held',     'held',     'held',     'held',    'held'],
    suspended:     ['held',     'held',     'held',     'held',     'held',     'held',     'held',    'held'],
  },
}

export function fateOf(verdict: Verdict, sender: Sender): Fate {
  const { senders, rows }: Table<Sender> = isWaiting(sender) ? IF_SENDER_WAITS : IF_NOBODY_WAITS
  return rows[verdict][senders.indexOf(sender)]!
}

/** Whether the sender learns of a refusal. */
export function isWaiting(sender: Sender): boolean {
  return IF_SENDER_WAITS.senders.includes(sender as WaitingSender)
}
