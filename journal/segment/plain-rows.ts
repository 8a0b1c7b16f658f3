/**
 * Fast path for encoding entries and records that contain only plain values, as most do. It allocates no intermediate
 * rows and accesses fields directly, since a lookup by name costs as much as writing the field. Nested objects are
 * written as rows too: their field names were a sixth of the bytes. Measured on the order bench, for one command's
 * entry and record including hashing: 3.6 → 2.4 µs, 640 → 535 bytes.
 *
 * Result commands omit some fields, which rows.ts restores.
 *
 * Invariant: each function returns false at the first value that is not plain. The caller then truncates the output and
 * writes the long form.
 */

import type { PlainWriter } from '../../actors/codec/plain-writer.js'
import { limits } from '../../actors/limits/limits.js'
import type { Address } from '../../actors/model/address.js'
import type { InvocationToken, Outcome, ResultCommand } from '../../actors/model/command.js'
import type { JournalEntry } from '../../actors/model/commit.js'
import type { ActorRecord, Invocation, RecentCommand, Task } from '../../actors/model/record.js'
import { itemsOf } from '../../actors/util/shared-list.js'
import {
  childFields,
  commandFields,
  entryFields,
  invocationFields,
  lengthOf,
  recentFields,
  recordFields,
  TARGET_AT,
  taskFields,
  timerFields,
  tokenFields,
} from './fields.js'

/** An actor's recent commands are cached in encoded form once there are this many. */
export const CACHED_WINDOW_COMMANDS_MIN = 8

/** Spare capacity of a buffer. Bytes dropped from the front are reclaimed only when the end is reached. */
const CAPACITY_FACTOR = 2

interface Window {
  commands: readonly RecentCommand[]
  /** Offset of each command in `bytes`. */
  starts: readonly number[]
  bytes: Buffer
  end: number
}

/**
 * Caches the encoded `recent` commands of busy actors. Every record contains the whole window, but only its newest
 * commands need encoding. Measured for stepping and packing alone, 256 actors with 64 commands each: 57 → 25 µs per
 * command. On a cache miss the whole window is encoded.
 *
 * Invariant: cached bytes are reused only for identical commands in the same order. Commands are only added at the end,
 * and removed from the front or occasionally the middle. So two equally long ranges with the same first and last
 * command are equal.
 */
export class RecentWindows {
  readonly #write: (to: PlainWriter, command: RecentCommand) => boolean
  readonly #windows = new Map<Address, Window>()

  /** @param write encodes one command; returns false if it is not plain. */
  constructor(write: (to: PlainWriter, command: RecentCommand) => boolean) {
    this.#write = write
  }

  /** Writes the commands in order. Returns false if one is not plain. */
  write(to: PlainWriter, address: Address, commands: readonly RecentCommand[]): boolean {
    if (commands.length < CACHED_WINDOW_COMMANDS_MIN) return this.#writeNew(to, commands, 0)
    const window = this.#windows.get(address)
    const gone = window === undefined ? -1 : droppedSince(window, commands)
    if (window === undefined || gone === -1) return this.#begin(to, address, commands)
    to.writeBytes(window.bytes.subarray(window.starts[gone]!, window.end))
    const start = to.length
    const starts = window.starts.slice(gone)
    if (!this.#writeNew(to, commands, starts.length, starts, window.end - start)) return false
    window.commands = commands
    window.starts = starts
    append(window, to, start)
    return true
  }

  #begin(to: PlainWriter, address: Address, commands: readonly RecentCommand[]): boolean {
    const start = to.length
    const starts: number[] = []
    if (!this.#writeNew(to, commands, 0, starts, -start)) return false
    // Evict the oldest window.
    if (this.#windows.size >= limits.keptWindowsMax && !this.#windows.has(address))
      this.#windows.delete(this.#windows.keys().next().value!)
    const window: Window = { commands, starts, bytes: Buffer.alloc(0), end: 0 }
    append(window, to, start)
    this.#windows.set(address, window)
    return true
  }

  /** @param offset added to the writer's position to get the offsets recorded in `starts`. */
  #writeNew(
    to: PlainWriter,
    commands: readonly RecentCommand[],
    from: number,
    starts?: number[],
    offset = 0,
  ): boolean {
    for (let at = from; at < commands.length; at++) {
      starts?.push(to.length + offset)
      if (!this.#write(to, commands[at]!)) return false
    }
    return true
  }
}

/** Number of commands dropped from the front of the window; -1 if the rest is not a prefix of `commands`. */
function droppedSince({ commands: known }: Window, commands: readonly RecentCommand[]): number {
  const gone = known.indexOf(commands[0]!)
  const last = known.length - 1
  return gone !== -1 && commands[last - gone] === known[last] ? gone : -1
}

/** Caches the bytes written since `start`. */
function append(window: Window, to: PlainWriter, start: number): void {
  const length = to.length - start
  if (window.end + length > window.bytes.length) makeSpace(window, length)
  to.copySince(start, window.bytes, window.end)
  window.end += length
}

function makeSpace(window: Window, length: number): void {
  const first = window.starts[0]!
  const held = window.end - first
  const needed = (held + length) * CAPACITY_FACTOR
  const bytes = needed <= window.bytes.length ? window.bytes : Buffer.allocUnsafeSlow(needed)
  window.bytes.copy(bytes, 0, first, window.end)
  window.bytes = bytes
  window.end = held
  window.starts = window.starts.map(at => at - first)
}

const SENDER_AT = commandFields.result.indexOf('sender')
/** Written as the sender when that equals the target. */
export const ITSELF = true
const VALUE_AT = entryFields.indexOf('value')
const RECENT_AT = recordFields.indexOf('recent')
const TASKS_AT = invocationFields.indexOf('tasks')
const STATE_OF_TASK_AT = taskFields.indexOf('state')
const ACTOR_AT = tokenFields.indexOf('actor')
const HANDLED_AT = recentFields.indexOf('handled')

export function writePlainEntry(to: PlainWriter, entry: JournalEntry): boolean {
  const length = entryLength(entry)
  to.list(length)
  return (
    to.text(entry.address) &&
    to.number(entry.seq) &&
    to.number(entry.position) &&
    to.number(entry.at) &&
    writePlainCommand(to, entry) &&
    to.text(entry.outcome) &&
    (length <= VALUE_AT || to.item(entry.value)) &&
    (length <= VALUE_AT + 1 || to.item(entry.error)) &&
    (length <= VALUE_AT + 2 || to.item(entry.digest)) &&
    (length <= VALUE_AT + 3 || to.item(entry.format)) &&
    (length <= VALUE_AT + 4 || to.item(entry.patches)) &&
    (length <= VALUE_AT + 5 || to.item(entry.policies)) &&
    (length <= VALUE_AT + 6 || to.item(entry.generation)) &&
    (length <= VALUE_AT + 7 || to.item(entry.capacity)) &&
    (length <= VALUE_AT + 8 || to.item(entry.keyHashes)) &&
    (length <= VALUE_AT + 9 || to.item(entry.upgrade)) &&
    (length <= VALUE_AT + 10 || to.item(entry.unreceived))
  )
}

function writePlainCommand(to: PlainWriter, entry: JournalEntry): boolean {
  const { command } = entry
  const names = commandFields[command.kind]
  const length = command.kind === 'result' ? resultLength(command) : lengthOf(names, command)
  to.list(length)
  if (!to.text(command.kind) || !to.text(command.commandId)) return false
  if (!to.item(isTargetImplied(entry) ? null : command.target)) return false
  if (command.kind !== 'result') return writeFields(to, names, command, TARGET_AT + 1, length)
  const { sender, target, token, outcome } = command
  return (
    writeToken(to, token, target) &&
    writeOutcome(to, outcome) &&
    (length <= SENDER_AT || to.item(sender === target ? ITSELF : sender)) &&
    writeFields(to, names, command, SENDER_AT + 1, length)
  )
}

/** Equivalent to `lengthOf`, without lookups by name. */
function entryLength(entry: JournalEntry): number {
  const { value, error, digest, format, patches, policies, generation, capacity } = entry
  if (entry.unreceived !== undefined) return VALUE_AT + 11
  if (entry.upgrade !== undefined) return VALUE_AT + 10
  if (entry.keyHashes !== undefined) return VALUE_AT + 9
  if (capacity !== undefined) return VALUE_AT + 8
  if (generation !== undefined) return VALUE_AT + 7
  if (policies !== undefined) return VALUE_AT + 6
  if (patches !== undefined) return VALUE_AT + 5
  if (format !== undefined) return VALUE_AT + 4
  if (digest !== undefined) return VALUE_AT + 3
  if (error !== undefined) return VALUE_AT + 2
  return value === undefined ? VALUE_AT : VALUE_AT + 1
}

function resultLength(command: ResultCommand): number {
  const { sender, at, trace, attempts, redriven, unheard } = command
  const isPlain = at === undefined && trace === undefined && attempts === undefined
  if (!isPlain || redriven !== undefined || unheard !== undefined)
    return lengthOf(commandFields.result, command)
  return sender === undefined ? SENDER_AT : SENDER_AT + 1
}

function writeToken(to: PlainWriter, token: InvocationToken, target: string): boolean {
  const isOfTarget = token.actor === target
  const { key } = token
  to.list(key === undefined ? ACTOR_AT + Number(!isOfTarget) : tokenFields.length)
  return (
    to.number(token.incarnation) &&
    to.text(token.id) &&
    to.number(token.epoch) &&
    to.number(token.task) &&
    to.number(token.attempt) &&
    (isOfTarget ? key === undefined || to.item(undefined) : to.text(token.actor)) &&
    (key === undefined || to.text(key))
  )
}

/** A successful outcome is written as `[output]`, any other as an object. */
function writeOutcome(to: PlainWriter, outcome: Outcome): boolean {
  if (outcome.status !== 'done') return to.item(outcome)
  to.list(1)
  return to.item(outcome.output)
}

/** The target is usually the entry's own address, and is then omitted. */
export function isTargetImplied({ address, command }: JournalEntry): boolean {
  return command.target === address
}

export function writePlainRecord(to: PlainWriter, record: ActorRecord): boolean {
  const { terminated, quarantine, link, attributes, watchers, successor, generation, cancelled } = record
  const isUsual =
    (terminated ?? quarantine ?? link ?? attributes ?? watchers ?? successor ?? generation ?? cancelled) ===
      undefined && (record.hasOlderIds ?? record.undelivered ?? record.resumePoint) === undefined
  const length = isUsual ? RECENT_AT + 1 : lengthOf(recordFields, record)
  to.list(length)
  return (
    to.text(record.address) &&
    to.number(record.incarnation) &&
    to.text(record.version) &&
    to.number(record.seq) &&
    to.number(record.position) &&
    to.number(record.at) &&
    to.text(record.status) &&
    to.item(undefined) &&
    to.item(record.child) &&
    writeRows(to, timerFields, record.timers) &&
    writeInvocations(to, itemsOf(record.invocations)) &&
    writeRows(to, childFields, itemsOf(record.children)) &&
    to.number(record.epoch) &&
    to.number(record.timer) &&
    writeRecent(to, record) &&
    writeFields(to, recordFields, record, RECENT_AT + 1, length)
  )
}

function writeInvocations(to: PlainWriter, invocations: readonly Invocation[]): boolean {
  to.list(invocations.length)
  for (const invocation of invocations) {
    const isUsual = (invocation.trace ?? invocation.isStopping ?? invocation.keyHashes) === undefined
    const length = isUsual ? TASKS_AT + 1 : lengthOf(invocationFields, invocation)
    to.list(length)
    const isWritten =
      to.text(invocation.id) &&
      to.text(invocation.src) &&
      to.number(invocation.epoch) &&
      to.number(invocation.startedAt) &&
      to.number(invocation.position) &&
      to.number(invocation.deadlineAt) &&
      writeTasks(to, itemsOf(invocation.tasks)) &&
      writeFields(to, invocationFields, invocation, TASKS_AT + 1, length)
    if (!isWritten) return false
  }
  return true
}

function writeTasks(to: PlainWriter, tasks: readonly Task[]): boolean {
  to.list(tasks.length)
  for (const task of tasks) {
    const { input, attempt, state, dueAt, output, error, heartbeat, away, deaths, key } = task
    // `endsAt` implies `dueAt`, and `begunWith` implies `deaths`, so neither needs a check.
    const isUsual =
      dueAt === undefined &&
      output === undefined &&
      error === undefined &&
      heartbeat === undefined &&
      away === undefined &&
      deaths === undefined &&
      key === undefined &&
      task.resumes === undefined
    if (!isUsual || holdsUndefined(task)) {
      if (!writeRow(to, taskFields, task)) return false
      continue
    }
    to.list(STATE_OF_TASK_AT + 1)
    if (!(to.item(input) && to.number(attempt) && to.text(state))) return false
  }
  return true
}

/** Shared by all journals of this thread: a cached window is validated by the identity of its commands. */
const windows = new RecentWindows(writeRemembered)

function writeRecent(to: PlainWriter, { address, recent }: ActorRecord): boolean {
  to.list(recent.length)
  return windows.write(to, address, recent)
}

function writeRemembered(to: PlainWriter, command: RecentCommand): boolean {
  const { error, created } = command
  let length = HANDLED_AT + 1
  if (error !== undefined || created !== undefined) length = lengthOf(recentFields, command)
  to.list(length)
  return (
    to.text(command.commandId) &&
    to.text(command.payload) &&
    to.number(command.seq) &&
    to.number(command.position) &&
    to.number(command.at) &&
    to.item(command.handled) &&
    writeFields(to, recentFields, command, HANDLED_AT + 1, length)
  )
}

function writeRows(to: PlainWriter, names: readonly string[], values: readonly object[]): boolean {
  to.list(values.length)
  for (const value of values) if (!writeRow(to, names, value)) return false
  return true
}

/** A row cannot represent a field that is explicitly undefined, so such a value is written as an object. */
function writeRow(to: PlainWriter, names: readonly string[], value: object): boolean {
  if (holdsUndefined(value)) return to.item(value)
  const length = lengthOf(names, value)
  to.list(length)
  return writeFields(to, names, value, 0, length)
}

function holdsUndefined(value: object): boolean {
  for (const key in value) if ((value as Record<string, unknown>)[key] === undefined) return true
  return false
}

/** Writes the fields in `[from, end)`. */
function writeFields(
  to: PlainWriter,
  names: readonly string[],
  value: object,
  from: number,
  end: number,
): boolean {
  const source = value as Record<string, unknown>
  for (let at = from; at < end; at++) if (!to.item(source[names[at]!])) return false
  return true
}
