/**
 * Binary diffs for large states that change little. A patch turns a base (`before`) into a target (`after`). It
 * consists of runs copied from the base and literal bytes between them. It does not depend on how the state is encoded.
 * It is stored as a header, then all runs, then all literal bytes.
 *
 * Invariant: applying a patch to its base gives the target exactly. The caller must ensure that the base is the right
 * one.
 *
 * A split state (actors/codec/split-bytes.ts) has a head that is only appended to, such as a workflow's recorded steps,
 * and a small tail. A patch between split states begins with an empty run, which marks it as such, and a run for the
 * head of the base. Neither its writer nor its reader then reads or copies that head.
 */
import type { PlainWriter } from '#actors/codec/plain-writer.ts'
import { type GrowingBytes, joined, NO_HEAD, SplitBytes, type StateBytes } from '#actors/codec/split-bytes.ts'

/** Header: the target's length and the number of runs. */
const HEAD_BYTES = 8
/** Per run: its offset and length in the base, and the number of literal bytes after it. */
const RUN_BYTES = 12
/** A patch with more runs is not worth applying. */
const RUNS_MAX = 64
/** After a mismatch, a piece of the base of this length, the anchor, is searched in the target to find the next run. */
const ANCHOR_BYTES = 32
/** Anchors tried after a mismatch, at doubling distances. */
const ANCHORS_MAX = 12
/** How far after a mismatch the target is searched. */
const WINDOW_BYTES = 16 * 1024
/** Block sizes for native comparison, largest first. The remainder is compared byte by byte. */
const BLOCKS_BYTES = [8 * 1024, 256]

/** The last bytes of a state often change with its length, so the search for a common end skips them. */
const TRAILER_BYTES = 8
const COMMON_END_BYTES_MIN = 1024

/** A shorter head is copied faster than it is shared. */
const SHARED_HEAD_BYTES_MIN = 4 * 1024

/** Copies `length` bytes from the offset `from` of the base. Literal bytes follow. */
interface Run {
  readonly from: number
  readonly length: number
  /** Offset in the target at which the literal bytes after this run end. */
  readonly end: number
}

/** Undefined if the patch would be more than half the size of `after`. */
export function patchOf(before: StateBytes, after: StateBytes): Buffer | undefined {
  const patch = anyPatchOf(before, after)
  return patch !== undefined && patch.length * 2 <= after.length ? patch : undefined
}

function anyPatchOf(before: StateBytes, after: StateBytes): Buffer | undefined {
  if (before instanceof SplitBytes && after instanceof SplitBytes)
    if (before.head.length >= SHARED_HEAD_BYTES_MIN && after.continues(before))
      return splitPatchOf(before, after)
  const target = viewOf(joined(after))
  const runs = runsOf(viewOf(joined(before)), target)
  return runs && patchWith(runs, target, 0)
}

/** Writes a patch that copies nothing from its base: one empty run, and then the state. */
export function writeLiteralPatch(to: PlainWriter, state: StateBytes): void {
  // The header (the target's length, one run), and the run (offset 0, length 0, the number of literal bytes).
  for (const field of [state.length, 1, 0, 0, state.length]) to.setUint32(to.reserve(4), field)
  to.writeBytes(joined(state))
}

/** Returns whether a patch has the form that `writeLiteralPatch` writes, and so contains the whole state. */
function isLiteral(patch: Buffer): boolean {
  const length = patch.length - HEAD_BYTES - RUN_BYTES
  return (
    patch.readUInt32LE(0) === length &&
    patch.readUInt32LE(4) === 1 &&
    patch.readUInt32LE(HEAD_BYTES + 4) === 0
  )
}

/** Makes the patch between two split states whose heads share a beginning. Only their tails are compared. */
function splitPatchOf(before: SplitBytes, after: SplitBytes): Buffer {
  const shared = before.head.length
  const rest = Buffer.concat([after.head.bytes.subarray(shared), after.tail])
  const appended = after.head.length - shared
  // If the tails have too little in common, the new tail is written as literal bytes.
  const ofTail = runsOf(viewOf(before.tail), rest.subarray(appended)) ?? [
    { from: 0, length: 0, end: after.tail.length },
  ]
  // The empty run that marks a split patch; the old head, followed by what was appended to it; and the runs of the
  // tail, whose offsets are shifted to count from the start of the state.
  const runs = [
    { from: 0, length: 0, end: 0 },
    { from: 0, length: shared, end: after.head.length },
    ...ofTail.map(({ from, length, end }) => ({ from: shared + from, length, end: after.head.length + end })),
  ]
  return patchWith(runs, rest, shared)
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length)
}

/**
 * Encodes runs as a patch.
 * @param rest the target without its first `skipped` bytes, which the runs copy from the base
 */
function patchWith(runs: readonly Run[], rest: Buffer, skipped: number): Buffer {
  const targetLength = skipped + rest.length
  const newBytes = runs.reduce((sum, run) => sum - run.length, targetLength)
  const length = HEAD_BYTES + runs.length * RUN_BYTES + newBytes
  const patch = Buffer.allocUnsafe(length)
  patch.writeUInt32LE(targetLength, 0)
  patch.writeUInt32LE(runs.length, 4)
  let literalAt = HEAD_BYTES + runs.length * RUN_BYTES
  let at = 0
  runs.forEach((run, index) => {
    const start = at + run.length
    patch.writeUInt32LE(run.from, HEAD_BYTES + index * RUN_BYTES)
    patch.writeUInt32LE(run.length, HEAD_BYTES + index * RUN_BYTES + 4)
    patch.writeUInt32LE(run.end - start, HEAD_BYTES + index * RUN_BYTES + 8)
    if (run.end > start) literalAt += rest.copy(patch, literalAt, start - skipped, run.end - skipped)
    at = run.end
  })
  return patch
}

/** Applies a patch to its base. */
export function patched(before: Buffer, patch: Buffer): Buffer {
  return applyRuns(before, patch, 0)
}

/** As `patched`. The result of a patch between split states is split too. That of a literal patch is a view, not a copy. */
export function patchedState(before: StateBytes, patch: Buffer): StateBytes {
  if (isLiteral(patch)) return patch.subarray(HEAD_BYTES + RUN_BYTES)
  const shared = sharedLength(patch)
  if (shared === 0) return patched(viewOf(joined(before)), patch)
  // The first `shared` bytes of the base become the head of the result. The base's own head may be shorter than that,
  // or the base may not be split. Then the missing `end` bytes move from the start of `rest` into the head.
  const isSplit = before instanceof SplitBytes && before.head.length <= shared
  const rest = viewOf(isSplit ? before.tail : joined(before))
  const head: GrowingBytes = isSplit ? before.head : NO_HEAD
  const end = shared - head.length
  return new SplitBytes(head.with(rest.subarray(0, end)), applyRuns(rest.subarray(end), patch, shared))
}

/** The length of the head that a patch between split states keeps; 0 for other patches. */
function sharedLength(patch: Buffer): number {
  const runs = patch.readUInt32LE(4)
  const field = (run: number, index: number) => patch.readUInt32LE(HEAD_BYTES + run * RUN_BYTES + 4 * index)
  // The fields of a run are 0: offset, 1: length, 2: literal bytes. In a split patch the first run is empty, the second
  // begins at offset 0, and no later run copies from the head.
  if (runs < 2 || field(0, 1) + field(0, 2) + field(1, 0) > 0) return 0
  const shared = field(1, 1)
  for (let run = 2; run < runs; run++) if (field(run, 0) < shared) return 0
  return shared
}

/**
 * Builds the target of a patch. Both `before` and the result lack their first `skipped` bytes, which are the shared
 * head that the first two runs stand for.
 */
function applyRuns(before: Buffer, patch: Buffer, skipped: number): Buffer {
  const [length, runs] = [patch.readUInt32LE(0) - skipped, patch.readUInt32LE(4)]
  // A damaged patch must not cause a huge allocation. Each run copies at most the whole base. Besides `RUNS_MAX` runs,
  // a patch may have two for a split state and one for the common end.
  if (length > Math.min(runs, RUNS_MAX + 3) * before.length + patch.length)
    throw new RangeError(`a patch with a result of ${length} bytes`)
  const after = Buffer.allocUnsafeSlow(length)
  let literalAt = HEAD_BYTES + runs * RUN_BYTES
  let at = 0
  for (let index = 0; index < runs; index++) {
    const runAt = HEAD_BYTES + index * RUN_BYTES
    const from = patch.readUInt32LE(runAt) - skipped
    const literal = patch.readUInt32LE(runAt + 8)
    // `from` is negative for the two runs of the shared head, which copy nothing here.
    if (from >= 0) at += before.copy(after, at, from, from + patch.readUInt32LE(runAt + 4))
    at += patch.copy(after, at, literalAt, literalAt + literal)
    literalAt += literal
  }
  if (at < length) throw new RangeError(`a patch that gives ${at} of ${length} bytes`)
  return after
}

/** Finds the runs that `after` can copy from `before`. Returns undefined if they have too little in common. */
function runsOf(before: Buffer, after: Buffer): Run[] | undefined {
  // When one of many similar items is added or removed, anchors match at wrong places. So if the lengths differ, a long
  // common end becomes the last run, and anchors are used only for what precedes it.
  const end = before.length === after.length ? 0 : commonEndLength(before, after)
  if (end < COMMON_END_BYTES_MIN) return anchoredRuns(before, after)
  const from = before.length - TRAILER_BYTES - end
  const rest = after.subarray(0, after.length - TRAILER_BYTES - end)
  const runs = anchoredRuns(before.subarray(0, from), rest) ?? [{ from: 0, length: 0, end: rest.length }]
  return [...runs, { from, length: end, end: after.length }]
}

/** Length of the common run that ends before the trailers. */
function commonEndLength(before: Buffer, after: Buffer): number {
  const from = before.length - TRAILER_BYTES
  const at = after.length - TRAILER_BYTES
  const most = Math.min(from, at)
  let length = 0
  for (const block of BLOCKS_BYTES)
    while (length + block <= most) {
      const end = length + block
      if (after.compare(before, from - end, from - length, at - end, at - length) !== 0) break
      length = end
    }
  while (length < most && before[from - length - 1] === after[at - length - 1]) length++
  return length
}

/**
 * Finds runs from the front, and after each mismatch looks for the next match. Returns undefined after `RUNS_MAX` runs.
 */
function anchoredRuns(before: Buffer, after: Buffer): Run[] | undefined {
  const runs: Run[] = []
  let from = 0
  for (let at = 0; at < after.length;) {
    if (runs.length === RUNS_MAX) return undefined
    const length = commonLength(before, from, after, at)
    const next = at + length === after.length ? undefined : resume(before, from + length, after, at + length)
    const end = next?.at ?? after.length
    runs.push({ from, length, end })
    from = next?.from ?? before.length
    at = end
  }
  return runs
}

/** Length of the common run at the two offsets. */
function commonLength(before: Buffer, from: number, after: Buffer, at: number): number {
  const most = Math.min(before.length - from, after.length - at)
  let length = 0
  for (const block of BLOCKS_BYTES)
    while (length + block <= most) {
      const end = length + block
      if (after.compare(before, from + length, from + end, at + length, at + end) !== 0) break
      length = end
    }
  while (length < most && before[from + length] === after[at + length]) length++
  return length
}

/** Finds the offsets at which base and target match again after a mismatch, nearest first. */
function resume(
  before: Buffer,
  from: number,
  after: Buffer,
  at: number,
): { readonly from: number; readonly at: number } | undefined {
  const window = after.subarray(at, at + WINDOW_BYTES)
  for (let tried = 0, ahead = 0; tried < ANCHORS_MAX; tried++, ahead = ahead * 2 + ANCHOR_BYTES) {
    const anchor = from + ahead
    if (anchor + ANCHOR_BYTES > before.length) return undefined
    const found = window.indexOf(before.subarray(anchor, anchor + ANCHOR_BYTES))
    if (found === -1) continue
    // Extend the match backwards.
    let back = 0
    while (back < found && back < anchor && before[anchor - back - 1] === after[at + found - back - 1]) back++
    return { from: anchor - back, at: at + found - back }
  }
  return undefined
}
