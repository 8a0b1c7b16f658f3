/**
 * Binary diffs for large states that change little. A patch consists of runs copied from the base and literal bytes
 * between them. It does not depend on how the state is encoded.
 *
 * Invariant: applying a patch to its base gives the target exactly. The caller must ensure that the base is the right
 * one.
 */

/** Header: the target's length and the number of runs. */
const HEAD_BYTES = 8
/** Per run: its offset and length in the base, and the number of literal bytes after it. */
const RUN_BYTES = 12
/** A patch with more runs is not worth applying. */
const RUNS_MAX = 64
/** Bytes that must match to resynchronize base and target. */
const ANCHOR_BYTES = 32
/** Anchors tried after a mismatch, at doubling distances. */
const ANCHORS_MAX = 12
/** How far after a mismatch the target is searched. */
const WINDOW_BYTES = 16 * 1024
/** Block sizes for native comparison, largest first. The remainder is compared byte by byte. */
const BLOCKS_BYTES = [8 * 1024, 256]

interface Run {
  readonly from: number
  readonly length: number
  /** Offset in the target at which the literal bytes after this run end. */
  readonly end: number
}

/** Undefined if the patch would be more than half the size of `after`. */
export function patchOf(before: Buffer, after: Buffer): Buffer | undefined {
  const runs = runsOf(before, after)
  if (runs === undefined) return undefined
  const newBytes = runs.reduce((sum, run) => sum - run.length, after.length)
  const length = HEAD_BYTES + runs.length * RUN_BYTES + newBytes
  if (length * 2 > after.length) return undefined
  const patch = Buffer.allocUnsafe(length)
  patch.writeUInt32LE(after.length, 0)
  patch.writeUInt32LE(runs.length, 4)
  let literalAt = HEAD_BYTES + runs.length * RUN_BYTES
  let at = 0
  runs.forEach((run, index) => {
    const start = at + run.length
    patch.writeUInt32LE(run.from, HEAD_BYTES + index * RUN_BYTES)
    patch.writeUInt32LE(run.length, HEAD_BYTES + index * RUN_BYTES + 4)
    patch.writeUInt32LE(run.end - start, HEAD_BYTES + index * RUN_BYTES + 8)
    literalAt += after.copy(patch, literalAt, start, run.end)
    at = run.end
  })
  return patch
}

/** Applies a patch to its base. */
export function patched(before: Buffer, patch: Buffer): Buffer {
  const after = Buffer.allocUnsafeSlow(patch.readUInt32LE(0))
  const runs = patch.readUInt32LE(4)
  let literalAt = HEAD_BYTES + runs * RUN_BYTES
  let at = 0
  for (let index = 0; index < runs; index++) {
    const runAt = HEAD_BYTES + index * RUN_BYTES
    const from = patch.readUInt32LE(runAt)
    const literal = patch.readUInt32LE(runAt + 8)
    at += before.copy(after, at, from, from + patch.readUInt32LE(runAt + 4))
    at += patch.copy(after, at, literalAt, literalAt + literal)
    literalAt += literal
  }
  return after
}

/** Undefined when they have too little in common. */
function runsOf(before: Buffer, after: Buffer): Run[] | undefined {
  const runs: Run[] = []
  let from = 0
  for (let at = 0; at < after.length; ) {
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
