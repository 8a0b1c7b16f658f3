/**
 * The wire format of a commit: the two buffers of its segment, plus the fields that a journal stores outside the
 * segment. A record's state may be a patch, sent with the digest of its base state.
 *
 * Invariants: appending the unpacked commit to a replica gives the same journal contents. A patch is applied to its
 * exact base state or not at all.
 */

import { hash } from 'node:crypto'
import { decode, encode, writeKnown } from '#actors/codec/codec.ts'
import { joined, SplitBytes } from '#actors/codec/split-bytes.ts'
import { LogMismatchError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Commit, InboxPosition, LoggedCommit, StateAt, StatesBefore } from '#actors/model/commit.ts'
import { type ActorRecord, areLong, hasManyIds } from '#actors/model/record.ts'
import { compressed, decompressed } from './compression.ts'
import { recordHead } from './heads.ts'
import { applyPatch, patchedSeq, stateBytes, unpackPatched } from './patched-record.ts'
import { isPatched, unpackRecord } from './rows.ts'
import {
  entryAt,
  entryCount,
  FrameWriter,
  frameAt,
  frameHeadBytes,
  keepPacked,
  packCommit,
  pendingBytes,
  recordAt,
  recordsIn,
  removalsIn,
  tailOf,
  unpackPending,
  writeFrameHead,
} from './segment.ts'

/** Actors of a shard whose states are written to the log as patches. */
const PATCHED_ACTORS_MAX = 10_000
/**
 * A chain is the run of patches after a record that was written in full. A large record may have one patch for each
 * this many of its bytes, if that is more than `logPatchesMax`. Writing it in full then adds at most this much per
 * patch.
 */
const FULL_BYTES_PER_PATCH = 2 * 1024

const frames = new FrameWriter()

/**
 * The first part of a packed commit, which precedes the two buffers of its segment. It has these fields of the
 * `Commit`, with each item of `taken` and `losses` as a list of its values.
 */
type Head = [
  first: number,
  at: number,
  taken: unknown[][] | undefined,
  losses?: [number, Address][],
  format?: number,
]

/** The head, the entries and the records. */
const BASE_PARTS = 3

/** Follows the buffers if there are patches: the digest of each base state, by record index. */
type Digests = [index: number, digest: string][]

/** Prefix of a commit with patches. Other commits begin with their frame count, which can never be this large. */
const WITH_PATCHES = Buffer.from([0x02, 0xff, 0xff, 0xff])

/** Hex digits of a SHA-256: 128 bits are enough to distinguish states. */
const DIGEST_CHARS = 32

/** Bounds what a small message can make its reader allocate. Larger commits are not compressed. */
const DECOMPRESSED_BYTES_MAX = 32 * 1024 * 1024

export const commitForm = {
  writer: () => new CommitWriter(),
  compress: (bytes: Buffer) => (bytes.length > DECOMPRESSED_BYTES_MAX ? bytes : compressed(bytes)),
  unpack: commitOf,
}

/** Packs the commits of one shard, in order. */
class CommitWriter {
  /** Also counts the patches of commits that later fail. That only affects how soon a full state is written again. */
  readonly #chains = new PatchChains()

  /** @throws UnserialisableError if a value in the commit cannot be serialized. */
  pack(commit: Commit, before: StatesBefore = () => undefined): Buffer {
    // `packCommit` asks `baseOf` for the base of each record that could be a patch. `bases` remembers the answers.
    const bases = new Map<Address, StateAt>()
    const baseOf: StatesBefore = address => {
      const base = this.#chains.mayProceed(address) ? before(address) : undefined
      if (base !== undefined) bases.set(address, base)
      return base
    }
    const head = encode(headOf(commit))
    // A commit without patches needs no further copy: `packCommit` leaves room in front of its two buffers, and the
    // frame header and `head` are written there. A commit with patches has a fourth part, and is framed anew.
    const headroom = frameHeadBytes(BASE_PARTS) + head.length
    const { buffer, ...packed } = packCommit(commit, baseOf, headroom)
    keepPacked(commit, packed)
    const digests = this.#count(commit, packed.records, bases)
    if (digests.length === 0) {
      buffer.set(head, headroom - head.length)
      return writeFrameHead(buffer, [headroom, headroom + packed.entries.length, buffer.length])
    }
    frames.begin(BASE_PARTS + 1)
    frames.to.writeBytes(head)
    frames.endPart()
    frames.to.writeBytes(packed.entries)
    frames.endPart()
    frames.to.writeBytes(packed.records)
    frames.endPart()
    writeKnown(frames.to, digests)
    frames.endPart()
    return Buffer.concat([WITH_PATCHES, frames.finish()])
  }

  /**
   * Notes for each record whether it was written as a patch or in full. A full record begins a chain only if its state,
   * its lists or its command ids are large enough for patches. Returns the digests of the patches' bases.
   */
  #count(commit: Commit, packed: Buffer, bases: ReadonlyMap<Address, StateAt>): Digests {
    const digests: Digests = []
    commit.records.forEach(({ record }, index) => {
      const { address, status, state } = record
      const base = bases.get(address)
      if (base !== undefined && isPatched(recordAt(packed, index))) {
        this.#chains.wrotePatch(address, stateBytes(recordAt(packed, index)))
        digests.push([index, digestOf(base)])
      } else if (state.length >= limits.patchedStateBytesMin || areLong(record) || hasManyIds(record))
        this.#chains.wroteFull(address, recordAt(packed, index).length)
      // Replicas forget an ended actor at different times, so its state cannot be the base of a patch.
      if (status !== 'active') this.#chains.forget(address)
    })
    return digests
  }
}

/**
 * Decodes a commit from the log, except for its records and removals, which `whole` decodes.
 * @throws Error if the bytes are not a commit
 */
function commitOf(stored: Buffer): LoggedCommit {
  const bytes = decompressed(stored, DECOMPRESSED_BYTES_MAX)
  if (bytes === undefined)
    throw new Error(`a compressed commit is damaged, or has more than ${DECOMPRESSED_BYTES_MAX} bytes`)
  const hasPatches = bytes.subarray(0, WITH_PATCHES.length).equals(WITH_PATCHES)
  const parts = hasPatches ? bytes.subarray(WITH_PATCHES.length) : bytes
  const [first, at, taken, losses, format] = decode(frameAt(parts, 0)) as Head
  const entries = frameAt(parts, 1)
  const records = frameAt(parts, 2)
  const digests = new Map(hasPatches ? (decode(frameAt(parts, 3)) as Digests) : [])
  const rest = {
    first,
    at,
    entries: Array.from({ length: entryCount(entries) }, (_, index) => entryAt(entries, index)),
    pending: unpackPending(pendingBytes(records)),
    ...tailOf(entries),
    ...(format === undefined ? {} : { format }),
    ...(taken === undefined ? {} : { taken: taken.map(inboxPositionOf) }),
    ...(losses === undefined ? {} : { losses: losses.map(([until, to]) => ({ until, to })) }),
  }
  return {
    ...rest,
    whole(before, log) {
      const unpacked = recordsIn(records).map(({ bytes, index, persistSnapshot }, at) => {
        const digest = digests.get(at)
        const record = digest === undefined ? unpackRecord(bytes) : recordOn(bytes, digest, before, log)
        return { record, index, persistSnapshot }
      })
      const commit: Commit = { ...rest, records: unpacked, ...removalsIn(records, unpacked.length) }
      keepPacked(commit, { entries, records })
      return commit
    },
  }
}

/** Decodes a patched record. `digest` identifies its base state. */
function recordOn(
  bytes: Buffer,
  digest: string,
  before: StatesBefore,
  log: { readonly stream: string; readonly shard: number },
): ActorRecord {
  const { address, seq, position } = recordHead(bytes)
  const base = before(address)
  const found = base && digestOf(base)
  const applied = base && found === digest ? applyPatch(bytes, seq, base) : undefined
  if (applied !== undefined) return unpackPatched(bytes, applied)
  throw new LogMismatchError(
    'another state',
    { ...log, address, position },
    `the state of ${address} after its entry ${patchedSeq(bytes)} with the digest ${digest}, as the base of the patch at position ${position}`,
    base === undefined ? 'no intact state' : `one after its entry ${base.seq} with the digest ${found}`,
  )
}

function digestOf({ state }: StateAt): string {
  // Both ways give the same hash. The head of a split state only grows, so it hashes just the bytes that are new.
  const isGrowing = state instanceof SplitBytes && state.head.length > 0
  const hex = isGrowing ? state.head.sha256(state.tail) : hash('sha256', joined(state), 'hex')
  return hex.slice(0, DIGEST_CHARS)
}

function headOf({ first, at, taken, losses, format }: Commit): Head {
  return [first, at, taken?.map(inboxPositionRow), losses?.map(({ until, to }) => [until, to]), format]
}

function inboxPositionRow({ inbox, sequence, hash, index, reader }: InboxPosition): unknown[] {
  // The 0 only fills the place of `index`, which is not read if there is a `reader`.
  if (reader !== undefined) return [inbox, sequence, hash, 0, reader]
  return index === undefined ? [inbox, sequence, hash] : [inbox, sequence, hash, index]
}

function inboxPositionOf([inbox, sequence, hash, index, reader]: unknown[]): InboxPosition {
  if (reader !== undefined) return { inbox, sequence, hash, reader } as InboxPosition
  return { inbox, sequence, hash, ...(index === undefined ? {} : { index }) } as InboxPosition
}

interface Chain {
  /** Size of the full record at the start of the chain. */
  readonly fullBytes: number
  patches: number
  patchBytes: number
}

/**
 * Counts the consecutive patches sent to the log for each actor, so that a full state is written before the chain gets
 * too long to apply.
 *
 * Invariant: the number of tracked actors is bounded. An untracked actor is written in full.
 */
class PatchChains {
  readonly #chains = new Map<Address, Chain>()

  /** Whether the actor's next record may be a patch. */
  mayProceed(address: Address): boolean {
    const chain = this.#chains.get(address)
    if (chain === undefined || chain.patchBytes >= chain.fullBytes) return false
    return chain.patches < Math.max(limits.logPatchesMax, chain.fullBytes / FULL_BYTES_PER_PATCH)
  }

  wroteFull(address: Address, bytes: number): void {
    // Evicts the oldest chain if the map is full.
    this.#chains.delete(address)
    if (this.#chains.size >= PATCHED_ACTORS_MAX) this.#chains.delete(this.#chains.keys().next().value!)
    this.#chains.set(address, { fullBytes: bytes, patches: 0, patchBytes: 0 })
  }

  wrotePatch(address: Address, bytes: number): void {
    const chain = this.#chains.get(address)
    if (chain === undefined) return
    chain.patches++
    chain.patchBytes += bytes
  }

  forget(address: Address): void {
    this.#chains.delete(address)
  }
}
