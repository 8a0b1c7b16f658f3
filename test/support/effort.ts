/**
 * How many cases the tests try, by `PERDURE_TEST_EFFORT`: `short` (the default) in `npm run check`, `full` in `npm test`, `soak` in
 * `npm run soak`. Every test runs with `full`; `soak` only adds cases.
 */
import { test } from 'node:test'

const efforts = ['short', 'full', 'soak']
const effort = process.env.PERDURE_TEST_EFFORT || 'short'
if (!efforts.includes(effort))
  throw new Error(`PERDURE_TEST_EFFORT: expected one of ${efforts.join(', ')}, found '${effort}'`)

export const isFull = effort !== 'short'
export const isSoak = effort === 'soak'

/** A test that takes too long for a short run, which leaves it out. */
export const slowTest = isFull ? test : (((): void => {}) as unknown as typeof test)

/** The number of random cases for a property: all of `soak` in a soak, otherwise a share. */
export function runs(soak: number): number {
  if (isSoak) return soak
  return Math.ceil(isFull ? Math.max(soak / 3, Math.min(soak, 20)) : soak / 20)
}
