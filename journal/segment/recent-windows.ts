/**
 * Caches the encoded `recent` commands of busy actors. Every record contains the whole window, but only its newest
 * commands need encoding. Measured for stepping and packing alone, 256 actors with 64 commands each: 57 → 25 µs per
 * command. On a cache miss the whole window is encoded.
 *
 * Invariant: cached bytes are reused only for identical commands in the same order. Commands are only added at the end,
 * and removed from the front or occasionally the middle. So two equally long ranges with the same first and last
 * command are equal.
 */
import type { Address } from '../../actors/address.js'
import { limits } from '../../actors/limits.js'
import type { PlainWriter } from '../../actors/plain-writer.js'
import type { RecentCommand } from '../../actors/record.js'

/** Spare capacity of a buffer. Bytes dropped from the front are reclaimed only when the end is reached. */
const ROOM_FACTOR = 2

interface Window {
  commands: readonly RecentCommand[]
  /** Offset of each command in `bytes`. */
  starts: readonly number[]
  bytes: Buffer
  end: number
}

export class RecentWindows {
  readonly #write: (to: PlainWriter, command: RecentCommand) => boolean
  readonly #windows = new Map<Address, Window>()

  /** @param write encodes one command; returns false if it is not plain. */
  constructor(write: (to: PlainWriter, command: RecentCommand) => boolean) {
    this.#write = write
  }

  /** Writes the commands in order. Returns false if one is not plain. */
  write(to: PlainWriter, address: Address, commands: readonly RecentCommand[]): boolean {
    if (commands.length < limits.keptWindowCommandsMin) return this.#writeNew(to, commands, 0)
    const window = this.#windows.get(address)
    const gone = window === undefined ? -1 : goneSince(window, commands)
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
function goneSince({ commands: known }: Window, commands: readonly RecentCommand[]): number {
  const gone = known.indexOf(commands[0]!)
  const last = known.length - 1
  return gone !== -1 && commands[last - gone] === known[last] ? gone : -1
}

/** Caches the bytes written since `start`. */
function append(window: Window, to: PlainWriter, start: number): void {
  const length = to.length - start
  if (window.end + length > window.bytes.length) makeRoom(window, length)
  to.copySince(start, window.bytes, window.end)
  window.end += length
}

function makeRoom(window: Window, length: number): void {
  const first = window.starts[0]!
  const held = window.end - first
  const needed = (held + length) * ROOM_FACTOR
  const bytes = needed <= window.bytes.length ? window.bytes : Buffer.allocUnsafeSlow(needed)
  window.bytes.copy(bytes, 0, first, window.end)
  window.bytes = bytes
  window.end = held
  window.starts = window.starts.map(at => at - first)
}
