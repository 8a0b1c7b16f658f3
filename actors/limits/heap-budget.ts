/**
 * Bounds the memory of decoded commands. Their encoded size says little about it: an empty object takes one byte when
 * it is encoded, and 64 bytes in the heap.
 */
import { getHeapStatistics } from 'node:v8'
import { prototypeHere } from '../util/objects.ts'
import type { Limits } from './limits.ts'

const HEAP_SHARE = 1 / 8
/** Smaller commands are not measured, which keeps the common path fast. Their number is limited instead. */
const MEASURED_BYTES_MIN = 1024

const SLOT_BYTES = 8
const STRING_BYTES = 16
const OBJECT_BYTES = 56
const INSTANCE_BYTES = 200

/** Estimates the bytes of the heap that a command takes. Returns 0 for a small command. */
export function heapBytesOf(command: object, encodedBytes: number): number {
  return encodedBytes < MEASURED_BYTES_MIN ? 0 : estimate(command)
}

function estimate(value: unknown): number {
  if (typeof value === 'string') return SLOT_BYTES + STRING_BYTES + value.length
  if (typeof value !== 'object' || value === null) return SLOT_BYTES
  const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set
  if (!isCollection && prototypeHere(value) !== Object.prototype) return INSTANCE_BYTES
  let bytes = SLOT_BYTES + OBJECT_BYTES
  for (const part of isCollection ? value : Object.values(value)) bytes += estimate(part)
  return bytes
}

/** Returns the bytes of the heap that the commands of one inbox, client or source may take. */
export function heapBytesMaxOf({ commandsHeapBytesMax }: Pick<Limits, 'commandsHeapBytesMax'>): number {
  return Math.min(commandsHeapBytesMax, HEAP_SHARE * getHeapStatistics().heap_size_limit)
}

/** While the budget is not full, a command of any size may be added. So no valid command is too large for it. */
export class HeapBudget {
  readonly bytesMax: number
  #bytes = 0
  #waiting = new Set<() => void>()

  constructor(limits: Pick<Limits, 'commandsHeapBytesMax'>) {
    this.bytesMax = heapBytesMaxOf(limits)
  }

  get isFull(): boolean {
    return this.#bytes >= this.bytesMax
  }

  add(bytes: number): void {
    this.#bytes += bytes
  }

  release(bytes: number): void {
    this.#bytes -= bytes
    if (this.isFull || this.#waiting.size === 0) return
    const waiting = this.#waiting
    this.#waiting = new Set()
    for (const wake of waiting) wake()
  }

  /** Calls `wake` once, after the next release that leaves room. */
  whenFree(wake: () => void): void {
    this.#waiting.add(wake)
  }
}
