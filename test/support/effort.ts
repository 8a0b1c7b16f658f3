/**
 * How many cases the tests try, by `PERDURE_TEST_EFFORT`: `short` (the default) in `npm test`, `full` in `npm run test:all`, `soak` in
 * `npm run soak`. `soak` adds cases, and runs no other tests.
 */
import { type TestContext, type TestOptions, test } from 'node:test'

const efforts = ['short', 'full', 'soak']
const effort = process.env.PERDURE_TEST_EFFORT || 'short'
if (!efforts.includes(effort))
  throw new Error(`PERDURE_TEST_EFFORT: expected one of ${efforts.join(', ')}, found '${effort}'`)

export const isFull = effort !== 'short'
export const isSoak = effort === 'soak'

/** Options for a test or suite that takes too long for a short run, which reports it as skipped. */
export const slow = { skip: !isFull && "too slow for a short run; 'npm run test:all' runs it" }

/** A test with the options `slow`. */
export function slowTest(name: string, ...rest: [Body] | [TestOptions, Body]): void {
  const [options, body] = rest.length === 1 ? [{}, ...rest] : rest
  test(name, isFull ? options : slow, body)
}

type Body = (t: TestContext) => void | Promise<void>

/** The number of random cases for a property: all of `soak` in a soak, otherwise a share. */
export function runs(soak: number): number {
  if (isSoak) return soak
  return Math.ceil(isFull ? Math.max(soak / 5, Math.min(soak, 12)) : soak / 20)
}

/** Like `runs`, for costly cases: full effort tries no more of them than short effort. */
export function fewRuns(soak: number): number {
  return isSoak ? soak : Math.ceil(soak / 20)
}
