/**
 * Formats an entry of an actor's history for people.
 */
import type { Command } from '../../actors/command.js'
import type { JournalEntry } from '../../actors/commit.js'
import { explained } from '../../actors/restored-error.js'
import { shownEvent } from '../../actors/shown-event.js'
import { cut } from './fitting.js'
import { shownState, shownTime, shownValue } from './shown.js'

/** Minimum width for an event's fields next to a long error. */
const DETAIL_COLUMNS_MIN = 16
/** In a terminal with fewer columns, states are shortened. */
const ROOMY = 120

export function entryLineHead(columns: number): string {
  return line(['entry', 'time', 'state', 'event'], columns)
}

/** @param columns available width: the event's fields are shortened first, then the end of the line. */
export function entryLine(entry: JournalEntry, columns: number): string {
  const { seq, at, command, value } = entry
  const { type } = shownEvent(command)
  const ending = outcome(entry)
  const state = value === undefined ? '' : shownState(value)
  const start = line([String(seq), shownTime(at), state, type], columns)
  const room = Math.max(DETAIL_COLUMNS_MIN, columns - start.length - ending.length)
  return cut(`${start}${cut(detail(command), room)}${ending}`, columns)
}

/** The event is last, since it may be long. */
function line([seq = '', time = '', state = '', event = '']: readonly string[], columns: number): string {
  const room = columns < ROOMY ? 14 : 24
  const shown = columns < ROOMY ? cut(state, room) : state
  return `${seq.padStart(5)}  ${time.padEnd(20)}  ${shown.padEnd(room)}  ${event}`.trimEnd()
}

function outcome({ outcome, error }: JournalEntry): string {
  if (outcome === 'failed')
    return `  FAILED: ${error === undefined ? 'no reason is known' : explained(error)}`
  if (error !== undefined) return `  ENDED WITH ${error.name}: ${explained(error)}`
  if (outcome === 'held') return '  (held)'
  return outcome === 'unhandled' ? '  (not handled)' : ''
}

function detail(command: Command): string {
  switch (command.kind) {
    case 'start':
      return command.input === undefined ? '' : ` ${shownValue(command.input)}`
    case 'message': {
      const { type: _, ...fields } = command.event
      return Object.keys(fields).length === 0 ? '' : ` ${shownValue(fields)}`
    }
    case 'result': {
      const { token, outcome } = command
      const attempt = token.attempt > 1 ? ` attempt ${token.attempt}` : ''
      return ` ${token.id}${attempt} ${outcome.status} ${shownOutcome(outcome)}`.trimEnd()
    }
    case 'timer':
      return ` ${command.timer}`
    case 'operator': {
      const { type: _, ...rest } = shownEvent(command)
      return Object.keys(rest).length === 0 ? '' : ` ${shownValue(rest)}`
    }
  }
}

function shownOutcome(outcome: (Command & { kind: 'result' })['outcome']): string {
  if (outcome.status === 'done') return shownValue(outcome.output)
  return outcome.status === 'error' ? `${outcome.error.name}: ${explained(outcome.error)}` : ''
}
