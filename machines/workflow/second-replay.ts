/**
 * Finds code that reads what no step can replace: a copy of `Math.random`, the clock of a subclass of `Date`, a counter or a small pool.
 * The read cannot be seen, but it makes two replays differ. So a sample of the replays is run twice.
 */
import { normalize } from '../../actors/codec/codec.js'
import type { LogLine } from '../../actors/model/logic.js'
import { resumeBody, runDeterministically } from '../common/deterministic-window.js'
import type { Body, BodyDefinition } from './body.js'
import { inputHash } from './input-hash.js'

const FIRST_REPLAYS = 10
const SAMPLE_EVERY = 1_009
const ROWS_MAX = 200

export const UNREPEATABLE_WARNING: LogLine = {
  level: 'warn',
  fields: {},
  message:
    'two replays of this workflow differ, so its values can change after a restart. It reads something that is not replayed, such as ' +
    "lodash's copy of Math.random, the clock of a subclass of Date, a counter or a pool of ids: read that in an activity",
  isOnce: true,
}

const replays = new WeakMap<BodyDefinition, number>()

export function isTurnToCompare(definition: BodyDefinition, rows: number): boolean {
  if (rows > ROWS_MAX) return false
  const count = (replays.get(definition) ?? 0) + 1
  replays.set(definition, count)
  return count <= FIRST_REPLAYS || count % SAMPLE_EVERY === 0
}

export function isRepeatable(first: Body, replayAgain: () => Body): boolean {
  const expected = resultOf(first)
  // The real clock must have moved, for a read of it to show.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)), 0, 0, 1.1)
  try {
    return resultOf(replayAgain()) === expected
  } catch {
    return false
  }
}

function resultOf({ recorder, context }: Body): string {
  return runDeterministically({ at: recorder.at, seed: 0 }, () => {
    resumeBody(recorder)
    return [context, ...(recorder.sent ?? [])].map(hashOf).join()
  })
}

/** Undefined if it cannot be stored, such as a reply that its schema has not parsed yet. */
function hashOf(value: unknown): number | undefined {
  try {
    return inputHash(normalize([value]))
  } catch {
    return undefined
  }
}
