/** Writes the manual's tables of what becomes of an event, from the engine's own table. */
import { type Fate, fateOf } from '#runtime/core/engine/fate/fate.ts'
import type { Sender } from '#runtime/core/engine/fate/sender.ts'
import type { Verdict } from '#runtime/core/engine/fate/verdict.ts'
import { table } from './markdown.ts'

const SENDERS: Partial<Record<Sender, string>> = {
  stream: 'a stream',
  delayed: '`delayMs`',
  parent: 'its parent',
  child: 'its child',
  retried: 'the retry of a dead letter',
}

/** A verdict without a text is too rare for the manual. */
const VERDICTS: Record<Verdict, string | undefined> = {
  ignored: 'ignores the event, by an empty transition or by `unhandled`',
  guarded: 'has a guard that turns the event down',
  unknown: 'has no code for the type of the event',
  otherState: 'takes the event only in another state',
  early: 'is busy, and takes the event only [later](early-events.md)',
  late: 'is busy and late, or lists the event under `defer`',
  doubleClick: 'takes the event for a [double click](early-events.md#double-clicks-and-equal-payments)',
  harmlessClick: undefined,
  refused: "does not take the event, and has `unhandled: 'refuse'`",
  invalid: 'does not exist, or its schema refuses the event',
  threw: 'throws an error that does not suspend it',
  ended: 'has ended',
  failed: 'has failed, and can be retried',
  quarantined: 'is quarantined',
  suspended: 'is suspended',
}

const FATES: Record<Fate, string> = {
  told: 'not handled',
  answer: 'answer',
  nothing: 'no effect',
  log: 'warning',
  error: 'error',
  letter: 'dead letter',
  both: 'dead letter',
  deferred: 'held',
  held: 'held',
}

/** @param senders the columns */
export function fates(senders: string[]): string {
  const columns = senders as Sender[]
  const rows = Object.entries(VERDICTS).flatMap(([verdict, text]) =>
    text === undefined ? [] : [[text, ...columns.map(sender => cell(verdict as Verdict, sender))]],
  )
  return table(['If the receiver', ...columns.map(sender => SENDERS[sender] ?? `\`${sender}\``)], rows)
}

function cell(verdict: Verdict, sender: Sender): string {
  const fate = fateOf(verdict, sender)
  if (fate === 'log' && (sender === 'send' || sender === 'ask')) return FATES.told
  if (fate === 'letter' && sender === 'asks') return 'error and dead letter'
  // The option refuses only messages, so a delayed event has the fate of its other row.
  return verdict === 'refused' && sender === 'delayed' ? 'as above' : FATES[fate]
}
