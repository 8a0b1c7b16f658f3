/**
 * Chooses the simulated fault for a request. It depends on a hash of the seed, the key and the number of requests with
 * this key, so the same orders get the same faults in any order.
 */
import { hash } from 'node:crypto'
import type { GatewayFaults } from './faults.ts'
import type { AnswerKind } from './ledger.ts'

export interface Fate {
  /** Whether the gateway carries out the request. */
  readonly moves: boolean
  readonly answer: AnswerKind
  /** Milliseconds until the answer. */
  readonly afterMs: number
}

/** The fate of the `nth` request with a key, counted from 1. */
export function fateOf(faults: GatewayFaults, request: 'charge' | 'refund', key: string, nth: number): Fate {
  const { seed, latency, spread } = faults
  const draw = (what: string) => fraction(`${seed}/${what}/${key}`)
  const met = (moves: boolean, answer: AnswerKind): Fate => ({
    moves,
    answer,
    afterMs: latency + (spread === 0 ? 0 : spread * draw(`spread/${request}/${nth}`)),
  })
  if (request === 'charge' && faults.decline > 0 && draw('decline') < faults.decline)
    return met(false, 'declined')
  // Each fault has a band of the range from 0 to 1 that is as wide as its share, and `below` is the end of the band.
  // With `timeout=0.3,5xx=0.1`, a draw below 0.3 is a timeout, one below 0.4 is a 503, and any other has no fault.
  const drawn = draw(`${request}/${nth}`)
  const either = () => draw(`either/${request}/${nth}`) < 0.5
  let below = faults.timeout
  if (drawn < below) return met(true, either() ? 'late' : 'never')
  below += faults['5xx']
  if (drawn < below) return met(false, 'error')
  below += faults.hang
  if (drawn < below) return met(false, 'never')
  below += faults.drop
  if (drawn < below) return met(either(), 'dropped')
  return met(true, 'prompt')
}

/** At least 0, below 1. */
function fraction(text: string): number {
  return Number.parseInt(hash('sha256', text).slice(0, 8), 16) / 2 ** 32
}
