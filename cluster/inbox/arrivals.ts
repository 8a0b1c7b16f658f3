/**
 * The buffer of an inbox that reads a stream, and the bounds on its memory.
 *
 * Suppose that commands with many small objects arrive for all shards of a member, and take 60 times their size once
 * they are decoded:
 * 1. Each command is decoded for its check. If the buffer has too many decoded bytes already, the command is encoded
 *    again, and stays so until the engine takes it.
 * 2. From then until its commit, the command counts toward a budget that the member's shards share.
 * 3. While that budget is full, no shard takes such a command. Only commits hold the budget, so no shard waits for a
 *    command that another shard has not taken.
 */

import { decode, encode } from '#actors/codec/codec.ts'
import { type PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import { type HeapBudget, heapBytesOf } from '#actors/limits/heap-budget.ts'
import type { Command } from '#actors/model/command.ts'
import type { InboxPosition } from '#actors/model/commit.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { messageOf } from '../connection/message-of.ts'

/** How much more than their encoded size the decoded commands of one buffer may take. */
const GROWTH_BYTES_MAX = 1024 * 1024

/** Result of checking a command: undefined, or the error it is refused with. */
export type Verdict = PerdureError | undefined | Promise<PerdureError | undefined>

interface Arrival {
  delivery: Delivery
  isChecked: boolean
  readonly heapBytes: number
  /** The command, while `delivery` has only its envelope. */
  encoded: Uint8Array | undefined
}

/**
 * Buffers deliveries until the engine takes them. They leave in stream order, even when asynchronous validation
 * finishes out of order.
 */
export class Arrivals {
  readonly #onReady: () => void
  #arrived: (Arrival | undefined)[] = []
  /** How many items of the list were taken. */
  #taken = 0
  /** How many items of the list are checked, from its beginning. */
  #ready = 0
  #bytes = 0
  #isOver = false

  readonly #heap: HeapBudget
  /** How much more than their encoded size the decoded commands take. */
  #growth = 0
  /** The commands that were taken and count toward the budget, oldest first. */
  readonly #uncommitted: { readonly position: InboxPosition; readonly heapBytes: number }[] = []

  /** @param onReady called when more can be taken. */
  constructor(onReady: () => void, heap: HeapBudget) {
    this.#heap = heap
    this.#onReady = onReady
  }

  /** How many can be taken now. */
  get ready(): number {
    return this.#waitsForHeap ? 0 : this.#ready - this.#taken
  }

  /** Whether the next command must wait for room in the budget. If so, this also asks to be told when there is room. */
  get #waitsForHeap(): boolean {
    if (!this.#heap.isFull || !this.#arrived[this.#taken]?.heapBytes) return false
    this.#heap.whenFree(this.#onReady)
    return true
  }

  /** How many are buffered, checked or not. */
  get count(): number {
    return this.#arrived.length - this.#taken
  }

  get bytes(): number {
    return this.#bytes + this.#growth
  }

  push(delivery: Delivery, verdict: Verdict): void {
    if (this.#isOver) return
    const heapBytes = heapBytesOf(delivery.command, delivery.bytes)
    const arrival: Arrival = { delivery, isChecked: false, heapBytes, encoded: undefined }
    this.#growth += growthOf(arrival)
    // The result of an asynchronous schema is kept with the checked object, which a copy must not replace.
    if (this.#growth > GROWTH_BYTES_MAX && growthOf(arrival) > 0 && !(verdict instanceof Promise)) {
      this.#growth -= growthOf(arrival)
      arrival.encoded = encode(delivery.command)
      arrival.delivery = { ...delivery, command: envelopeOf(delivery.command) }
    }
    this.#arrived.push(arrival)
    this.#bytes += delivery.bytes
    if (!(verdict instanceof Promise)) return this.#check(arrival, verdict)
    verdict.then(
      refusal => this.#check(arrival, refusal),
      (error: unknown) => this.#check(arrival, unchecked(delivery, error)),
    )
  }

  /** The next delivery, whose command may be only an envelope. */
  get first(): Delivery | undefined {
    return this.#ready > this.#taken ? this.#arrived[this.#taken]!.delivery : undefined
  }

  shift(): Delivery | undefined {
    if (this.ready === 0) return undefined
    const arrival = this.#arrived[this.#taken]!
    const { delivery, heapBytes, encoded } = arrival
    this.#growth -= growthOf(arrival)
    if (heapBytes > 0) {
      this.#heap.add(heapBytes)
      this.#uncommitted.push({ position: delivery.inboxPosition!, heapBytes })
    }
    this.#arrived[this.#taken++] = undefined
    this.#bytes -= delivery.bytes
    // Taken items are cut off the list only now and then, since that copies the rest.
    if (this.#taken === this.#arrived.length || this.#taken >= 1_024) this.#forgetTaken()
    return encoded === undefined ? delivery : { ...delivery, command: decode(encoded) as Command }
  }

  /** Releases the budget of the commands up to that position. */
  committed(last: InboxPosition): void {
    while (this.#uncommitted.length > 0 && isUpTo(this.#uncommitted[0]!.position, last))
      this.#heap.release(this.#uncommitted.shift()!.heapBytes)
  }

  /** All that are buffered, checked or not. */
  get all(): readonly Delivery[] {
    return this.#arrived.slice(this.#taken).flatMap(arrival => arrival?.delivery ?? [])
  }

  /** Drops everything that is here or still arrives. */
  end(): void {
    this.#isOver = true
    this.#arrived = []
    this.#taken = 0
    this.#ready = 0
    this.#bytes = 0
    this.#growth = 0
    for (const { heapBytes } of this.#uncommitted.splice(0)) this.#heap.release(heapBytes)
  }

  #check(arrival: Arrival, refusal: PerdureError | undefined): void {
    if (refusal !== undefined) arrival.delivery = { ...arrival.delivery, refusal }
    arrival.isChecked = true
    const before = this.#ready
    while (this.#arrived[this.#ready]?.isChecked === true) this.#ready++
    if (this.#ready > before) this.#onReady()
  }

  #forgetTaken(): void {
    this.#arrived = this.#arrived.slice(this.#taken)
    this.#ready -= this.#taken
    this.#taken = 0
  }
}

/** Returns the refusal for a command whose check has thrown. The command becomes a dead letter with its content. */
function unchecked({ command }: Delivery, error: unknown): PerdureError {
  const reason = messageOf(error)
  return new UnavailableError(`the command could not be validated: ${reason}`, command.target)
}

function growthOf({ heapBytes, encoded, delivery }: Arrival): number {
  return encoded === undefined ? Math.max(0, heapBytes - delivery.bytes) : 0
}

/** Returns a command without a payload, which has the fields that are read before the engine takes the command. */
function envelopeOf({ commandId, target, storedAt }: Command): Command {
  return { kind: 'start', commandId, target, input: undefined, ...(storedAt !== undefined && { storedAt }) }
}

function isUpTo(position: InboxPosition, last: InboxPosition): boolean {
  if (position.sequence !== last.sequence) return position.sequence < last.sequence
  // A position without an index is at the end of its message.
  return last.index === undefined || (position.index !== undefined && position.index <= last.index)
}
