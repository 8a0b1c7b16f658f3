/**
 * The stored form of a workflow's state: a mark that distinguishes it from the states of other logic, the recorded
 * outcomes, then the parts that clients see. The growing part comes before the changing one, so that the journal writes
 * little for a long workflow.
 */

import { decode, encode } from '../../actors/codec/codec.js'
import { codeAt } from '../../actors/codec/plain-writer.js'
import type { ErrorValue } from '../../actors/errors/errors.js'
import type { ActorEvent } from '../../actors/model/command.js'
import type { ActorSnapshot, ActorStatus } from '../../actors/model/logic.js'
import type { StoredCall } from './calls.js'
import type { IndexedId, MailboxData } from './mailbox.js'
import { RecordedSteps } from './recorded-steps.js'
import type { RowWriter } from './row-writer.js'

/** The data of a workflow that can be read without its code. */
export interface WorkflowData extends MailboxData {
  readonly status: ActorStatus
  /** Ids of the pending steps. */
  readonly waits: readonly string[]
  /** Types of the events that it is waiting to receive. */
  readonly receives: readonly string[]
  readonly context: unknown
  /** Ids of the pending steps whose actors were asked to end; absent if there are none. */
  readonly ending?: readonly string[]
  readonly output?: unknown
  readonly error?: ErrorValue
}

type Row = [
  status: ActorStatus,
  waits: readonly string[],
  receives: readonly string[],
  context: unknown,
  events: readonly ActorEvent[],
  output?: unknown,
  error?: ErrorValue | null,
  held?: readonly IndexedId[] | null,
  ending?: readonly string[] | null,
  calls?: readonly StoredCall[],
  callIds?: readonly IndexedId[] | null,
]

/** A MessagePack extension type that is used for nothing else here. */
const MARK = Buffer.from([0xd4, 0x77])
const LENGTH_BYTES = 4

/** The fields `waits`, `events` and `calls` of a row. */
const LONG_LISTS = [1, 4, 9]
/** Shorter lists are processed faster than they are found in a cache. */
const CACHED_ITEMS_MIN = 32

/** Whether the state is encoded faster with the writer of the state before it. */
export function hasLongLists({ waits, events, calls }: WorkflowData): boolean {
  return waits.length + events.length + (calls?.length ?? 0) >= CACHED_ITEMS_MIN
}

export function writeWorkflowState(recorded: Uint8Array, data: WorkflowData, writer?: RowWriter): Uint8Array {
  const { status, waits, receives, context, events, held, ending, calls, callIds, output, error } = data
  const optional = [output, error, held, ending, calls, callIds]
  optional.length = optional.findLastIndex(field => field !== undefined) + 1
  // An output of null differs from none.
  const fields = optional.map((field, index) => (index === 0 ? field : (field ?? null)))
  const row = [status, waits, receives, context, events, ...fields]
  const start = MARK.length + recorded.length
  let bytes: Buffer | undefined
  const allocate = (length: number) => {
    bytes = stateWith(recorded, length)
    return bytes.subarray(start)
  }
  if (writer?.write(row, LONG_LISTS, allocate) === true) {
    if (calls !== undefined) writtenCalls.set(bytes!, calls)
    return bytes!
  }
  const tail = encode(row)
  bytes = stateWith(recorded, tail.length)
  bytes.set(tail, start)
  return bytes
}

/** The bytes of a state, with room for its row. */
function stateWith(recorded: Uint8Array, rowLength: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(MARK.length + recorded.length + rowLength + LENGTH_BYTES)
  bytes.set(MARK)
  bytes.set(recorded, MARK.length)
  bytes.writeUInt32LE(rowLength, bytes.length - LENGTH_BYTES)
  return bytes
}

export function isWorkflowState(bytes: Uint8Array): boolean {
  return bytes[0] === MARK[0] && bytes[1] === MARK[1]
}

export function readWorkflowState(bytes: Uint8Array): {
  readonly recorded: Uint8Array
  readonly data: WorkflowData
} {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const end = bytes.length - LENGTH_BYTES
  const start = end - view.getUint32(end, true)
  const [status, waits, receives, context, events, output, error, held, ending, calls, callIds] = decode(
    bytes.subarray(start, end),
  ) as Row
  return {
    recorded: bytes.subarray(MARK.length, start),
    data: {
      status,
      waits,
      receives,
      context,
      events,
      ...(held && { held }),
      ...(ending && { ending }),
      ...(calls && { calls }),
      ...(callIds && { callIds }),
      // Also when it is undefined, as in the state before it was stored: digests distinguish the two.
      ...(status === 'done' && { output }),
      ...(error && { error }),
    },
  }
}

/** Ids of the children and invocations that a workflow has asked to end and still waits for. None for other states. */
export function endingIn(state: Uint8Array): readonly string[] {
  return (isWorkflowState(state) ? readWorkflowState(state).data.ending : undefined) ?? []
}

/** The types of the events that a workflow waits for. Undefined for other states, also for those of agents, which have the same form. */
export function awaitedEventsIn(state: Uint8Array): readonly string[] | undefined {
  if (!isWorkflowState(state)) return undefined
  const { recorded, data } = readWorkflowState(state)
  return recorded.length === 0 && 'isConversation' in Object(data.context) ? undefined : data.receives
}

/** For states with long lists that were encoded in this process, so that they need not be decoded. */
const writtenCalls = new WeakMap<Uint8Array, readonly StoredCall[]>()
const callsByState = new WeakMap<Uint8Array, ReadonlyMap<string, StoredCall>>()

/** The calls in a workflow's state, by id. Cached, since every waiting caller reads each new state. */
export function callsIn(state: Uint8Array): ReadonlyMap<string, StoredCall> {
  let calls = callsByState.get(state)
  if (calls === undefined) {
    const stored =
      writtenCalls.get(state) ?? (isWorkflowState(state) ? readWorkflowState(state).data.calls : undefined)
    calls = new Map(stored?.map(call => [call.id, call]))
    callsByState.set(state, calls)
  }
  return calls
}

/** The names of the steps that a workflow has taken or waits for. None for other states. */
export function stepNamesIn(state: Uint8Array): readonly string[] {
  if (!isWorkflowState(state)) return []
  const { recorded, data } = readWorkflowState(state)
  const taken = RecordedSteps.of(recorded)
    .read()
    .flatMap(({ outcomes }) => outcomes.map(({ id }) => id))
  return [...taken, ...data.waits].map(nameOf)
}

/** The name of a step without its number: `charge` for `charge.2`. */
function nameOf(id: string): string {
  return id.replace(/\.\d+$/, '')
}

const namesByWaits = new WeakMap<readonly string[], readonly string[]>()

/** The distinct names of the steps, in order. Read several times for each state, and most steps have the name of the one before. */
function namesIn(waits: readonly string[]): readonly string[] {
  if (waits.length < CACHED_ITEMS_MIN) return [...new Set(waits.map(nameOf))]
  const known = namesByWaits.get(waits)
  if (known !== undefined) return known
  const distinct = new Set<string>()
  let last: string | undefined
  for (const id of waits) {
    if (last !== undefined && isNumbered(id, last)) continue
    last = nameOf(id)
    distinct.add(last)
  }
  const names = [...distinct]
  namesByWaits.set(waits, names)
  return names
}

const [DOT, ZERO, NINE] = [0x2e, 0x30, 0x39]

/** Whether the id is the name with a number. */
function isNumbered(id: string, name: string): boolean {
  if (id.length < name.length + 2 || codeAt(id, name.length) !== DOT) return false
  for (let at = 0; at < name.length; at++) if (codeAt(id, at) !== codeAt(name, at)) return false
  for (let at = name.length + 1; at < id.length; at++) {
    const code = codeAt(id, at)
    if (code < ZERO || code > NINE) return false
  }
  return true
}

/**
 * A snapshot like that of a machine: it is in one state for each kind of step that it waits for, and has a tag for each
 * event that it would receive.
 */
export class WorkflowSnapshot implements ActorSnapshot {
  // Not a private field, since a terminated actor is represented by an object that inherits from this one.
  declare private readonly data: WorkflowData

  constructor(data: WorkflowData) {
    Object.defineProperty(this, 'data', { value: data })
  }

  get value(): unknown {
    const { status, waits } = this.data
    if (status !== 'active') return status
    const names = namesIn(waits)
    return names.length === 1 ? names[0] : Object.fromEntries(names.map(name => [name, {}]))
  }

  get context(): unknown {
    return this.data.context
  }

  get status(): ActorStatus {
    return this.data.status
  }

  get output(): unknown {
    return this.data.output
  }

  get error(): unknown {
    return this.data.error
  }

  get tags(): ReadonlySet<string> {
    return new Set(this.data.receives)
  }

  hasTag(tag: string): boolean {
    return this.data.receives.includes(tag)
  }

  /** Whether the workflow waits for a step with that name. */
  matches(name: string): boolean {
    return this.data.status === 'active'
      ? this.data.waits.some(id => nameOf(id) === name)
      : name === this.data.status
  }

  /** Whether the event would be received now. Other events are kept. */
  can({ type }: ActorEvent): boolean {
    return this.hasTag(type)
  }
}
