/**
 * Encodes and decodes a machine's snapshot, and converts it to plain data for comparison. The stored form is `[value,
 * context]`, with an optional third part for status, output, error, history and children, which most states do not have.
 *
 * Runs no user code. Invariant: a decoded snapshot behaves like the encoded one.
 */

import * as codec from '../../../actors/codec/codec.js'
import { NO_HEAD, SplitBytes } from '../../../actors/codec/split-bytes.js'
import { limits } from '../../../actors/limits/limits.js'
import { type Address, childIdOf, parentOf, Reference } from '../../../actors/model/address.js'
import { FORMAT_OF, type FormatGate } from '../../../actors/model/formats.js'
import { normalizeConfiguration } from './configuration.js'
import { ChildReference, replaceReferences } from './references.js'
import {
  childrenSummary,
  encodeManyChildren,
  manyChildrenOf,
  type StoredChild,
  storedChild,
} from './stored-children.js'
import { type AnyStateMachine, type AnyStateNode, home, type OpenSnapshot, statesById } from './types.js'

export interface Rest {
  readonly status?: OpenSnapshot['status']
  readonly output?: unknown
  readonly error?: unknown
  /** Ids of the states that each history state restores. */
  readonly history?: Readonly<Record<string, readonly string[]>>
  /** Id, source and instance of each child. */
  readonly children?: readonly StoredChild[]
  /** The actor's own address, needed to resolve the references to its children. */
  readonly home?: Address
}

export type Stored = readonly [value: unknown, context: unknown, rest?: Rest]

export function encodeSnapshot(snapshot: OpenSnapshot): Uint8Array {
  const many = hasChildren(snapshot)
    ? (manyChildrenOf(snapshot)?.encoded ?? encodeManyChildren(snapshot.children))
    : undefined
  const around = many && encodeAround(snapshot, many.count)
  if (around !== undefined) return withItems(around, many!.items)
  const rest = restOf(snapshot)
  const stored: Stored =
    rest === undefined ? [snapshot.value, snapshot.context] : [snapshot.value, snapshot.context, rest]
  return codec.encode(stored)
}

/** The bytes of `encodeSnapshot`, with `ManyChildren` left for later. Undefined without those, or if the rest is not plain. */
export function splitSnapshot(snapshot: OpenSnapshot): SplitBytes | undefined {
  const many = manyChildrenOf(snapshot)
  const around = many && encodeAround(snapshot, many.byId.size)
  if (many === undefined || around === undefined) return undefined
  const ownLength = around.bytes.length
  const encode = () => withItems(around, many.encoded.items)
  return new SplitBytes(NO_HEAD, { lengthMax: ownLength + many.bytes, ownLength, encode })
}

/** Only the fields that exist, in a fixed order, so that equal states have equal bytes. Undefined when there are none. */
function restOf(snapshot: OpenSnapshot, children = snapshot.children): Rest | undefined {
  const { status, output, error, historyValue, [home]: address } = snapshot
  const hasHistory = !isEmpty(historyValue)
  const isActive = status === 'active' && output === undefined && error === undefined
  if (isActive && !hasHistory && address === undefined && isEmpty(children)) return undefined
  const rest: { -readonly [Part in keyof Rest]: Rest[Part] } = {}
  if (status !== 'active') rest.status = status
  if (output !== undefined) rest.output = output
  if (error !== undefined) rest.error = error
  if (hasHistory) rest.history = historyOf(snapshot)
  const ids = Object.keys(children)
  if (ids.length > 0) rest.children = ids.map(id => storedChild(id, children[id] as ChildReference))
  if (address !== undefined) rest.home = address
  return rest
}

/** Deeper values are left to `codec.encode`, which allows a few more levels. */
const LEVELS = limits.payloadDepthMax
const SHORT_OBJECT = 0x80
const placeholder = { '': {} }
const writer = codec.plainWriter()

/** The address is set when the machine gets its first child. */
function hasChildren(snapshot: OpenSnapshot): boolean {
  return snapshot[home] !== undefined
}

/** An encoded state without the items of its list of children, which belong at the offset `at`. */
interface Around {
  readonly bytes: Buffer
  readonly at: number
}

function withItems({ bytes, at }: Around, items: Buffer): Uint8Array {
  const whole = Buffer.allocUnsafeSlow(bytes.length + items.length)
  bytes.copy(whole, 0, 0, at)
  whole.set(items, at)
  bytes.copy(whole, at + items.length, at)
  return whole
}

/** Encodes these parts exactly as `codec.encode` would. Undefined if one of them is not plain data. */
function encodeAround(snapshot: OpenSnapshot, count: number): Around | undefined {
  const { value, context } = snapshot
  const rest = restOf(snapshot, placeholder)!
  let at = 0
  try {
    writer.list(3)
    if (!writer.write(value, LEVELS, true) || !writer.write(context, LEVELS, true)) return undefined
    writer.writeBytes(Uint8Array.of(SHORT_OBJECT | Object.keys(rest).length))
    for (const [key, part] of Object.entries(rest)) {
      writer.text(key)
      if (key === 'children') {
        writer.list(count)
        at = writer.length
      } else if (!writer.write(part, LEVELS, true)) return undefined
    }
    return { bytes: writer.since(0), at }
  } finally {
    writer.truncate(0)
  }
}

function isEmpty(record: object): boolean {
  for (const _ in record) return false
  return true
}

/** @throws Error when the stored states do not exist in this machine. */
export function decodeSnapshot(machine: AnyStateMachine, bytes: Uint8Array): OpenSnapshot {
  const { value, context, rest } = readStored(bytes)
  const snapshot = restoring(machine, value, () =>
    resolved(machine, value, historyNodes(machine, rest.history)),
  )
  normalizeConfiguration(snapshot)
  return revive(snapshot, context, rest)
}

/** The parts of a stored state. */
export function readStored(bytes: Uint8Array): { value: unknown; context: unknown; rest: Rest } {
  const [value, context, rest = {}] = codec.decode(bytes) as Stored
  return { value, context, rest }
}

/** The states of a stored value, including those that the value omits. */
export function storedNodes(machine: AnyStateMachine, value: unknown): readonly AnyStateNode[] {
  return resolved(machine, value, {})._nodes
}

function resolved(
  machine: AnyStateMachine,
  value: unknown,
  historyValue: OpenSnapshot['historyValue'],
): OpenSnapshot {
  return machine.resolveState({ value: value as never, context: {}, historyValue } as never) as never
}

/** Runs `task` and reports its errors as errors in the stored value. */
export function restoring<Result>(machine: AnyStateMachine, value: unknown, task: () => Result): Result {
  try {
    return task()
  } catch (cause) {
    const problem = cause instanceof Error ? cause.message : String(cause)
    throw new Error(
      `machine '${machine.id}' cannot restore the state ${JSON.stringify(value)}: ${problem}. Was it stored by another version of the machine?`,
      { cause },
    )
  }
}

/** Adds the other stored fields to a fresh snapshot. */
export function revive<Snapshot extends OpenSnapshot>(
  snapshot: Snapshot,
  context: unknown,
  rest: Rest,
): Snapshot {
  snapshot.status = rest.status ?? 'active'
  snapshot.output = rest.output
  snapshot.error = rest.error
  snapshot.context = context
  if (rest.home !== undefined) reviveChildren(snapshot, rest.home, rest.children ?? [])
  return snapshot
}

/** The states for the ids that history states have stored. */
export function historyNodes(
  machine: AnyStateMachine,
  history: Rest['history'] = {},
): Record<string, AnyStateNode[]> {
  return Object.fromEntries(
    Object.entries(history).map(([id, ids]) => [id, ids.map(each => nodeById(machine, each))]),
  )
}

function nodeById(machine: AnyStateMachine, id: string): AnyStateNode {
  const node = statesById(machine).get(id)
  if (node === undefined) throw new Error(`there is no state '${id}'`)
  return node
}

/** Makes the references to the children. Each is the same object in `children` and in the context. */
function reviveChildren(snapshot: OpenSnapshot, address: Address, children: readonly StoredChild[]): void {
  snapshot[home] = address
  const references = new Map<Address, ChildReference[]>()
  const known = (reference: ChildReference): ChildReference => {
    const others = references.get(reference.address)
    if (others === undefined) references.set(reference.address, [reference])
    else others.push(reference)
    return reference
  }
  for (const [id, src, instance] of children)
    snapshot.children[id] = known(new ChildReference(address, id, src, instance))
  snapshot.context = replaceReferences(snapshot.context, value => {
    if (!(value instanceof Reference) || parentOf(value.address) !== address) return undefined
    const { instance } = value
    const [current, ...others] = references.get(value.address) ?? []
    if (current?.instance === instance && current !== undefined) return current
    const found = others.find(one => one.instance === instance)
    if (found !== undefined) return found
    // A reference without an instance means the current child at its address.
    const src = instance === undefined ? current?.src : undefined
    return known(new ChildReference(address, childIdOf(value.address), src, instance))
  })
}

/** Plain data that is equal for equal snapshots. */
export function canonicalSnapshot(snapshot: OpenSnapshot, formats?: FormatGate): unknown {
  const { value, context, status, output, error, historyValue } = snapshot
  const summary = formats && childrenSummary(snapshot)
  return {
    value,
    context,
    status,
    output,
    error,
    children:
      summary !== undefined && formats?.mayUse(FORMAT_OF.summarizedDigests) === true
        ? summary
        : sourcesOf(snapshot.children),
    history: isEmpty(historyValue) ? nothing : sorted(historyOf(snapshot)),
  }
}

const nothing = {}

function sourcesOf(children: OpenSnapshot['children']): object {
  if (isEmpty(children)) return nothing
  return Object.fromEntries(
    Object.entries(children).map(([id, child]) => [id, (child as ChildReference).src]),
  )
}

function sorted(history: Readonly<Record<string, readonly string[]>>): object {
  return Object.fromEntries(Object.entries(history).map(([id, ids]) => [id, [...ids].sort()]))
}

function historyOf(snapshot: OpenSnapshot): Record<string, readonly string[]> {
  return Object.fromEntries(
    Object.entries(snapshot.historyValue).map(([id, nodes]) => [id, nodes.map(node => node.id)]),
  )
}
