/**
 * The simulated faults of a gateway. Written `timeout=0.3,5xx=0.1,latency=20` on a command line, and with the same
 * names and numbers in JSON.
 */
import { SetupError } from 'perdure'

/**
 * Shares are fractions of all requests, from 0 to 1. Those of `timeout`, `5xx`, `hang` and `drop` together are at most
 * 1.
 */
export interface GatewayFaults {
  /** Milliseconds before the request is processed. */
  readonly latency: number
  /** Maximum random addition to the latency, in milliseconds. */
  readonly spread: number
  /** The request is carried out, but answered after the client's time-out or never. */
  readonly timeout: number
  /** The request is not carried out and is answered with 503. */
  readonly '5xx': number
  /** The request is neither carried out nor answered. */
  readonly hang: number
  /** The connection breaks; for half of these requests, after they were carried out. */
  readonly drop: number
  /** Share of keys, not of requests: a declined card is always declined. */
  readonly decline: number
  /** Seed that selects the affected requests. */
  readonly seed: number
}

export type FaultName = keyof GatewayFaults

export const noFaults: GatewayFaults = {
  latency: 0,
  spread: 0,
  timeout: 0,
  '5xx': 0,
  hang: 0,
  drop: 0,
  decline: 0,
  seed: 1,
}

const inMs: readonly string[] = ['latency', 'spread']
/** The faults that exclude each other, so that their shares add up to at most 1. */
const shared: readonly FaultName[] = ['timeout', '5xx', 'hang', 'drop']

/** Milliseconds that a client waits in addition to the usual latency. */
const patienceMs = 500

/** Time limit of a client for an answer, in milliseconds. */
export function answerMsMax({ latency, spread }: GatewayFaults): number {
  return latency + spread + patienceMs
}

/**
 * Parses `name=number` pairs, separated by commas.
 * @throws SetupError `InvalidDefinition` that says what was expected.
 */
export function parseFaults(text: string): Partial<GatewayFaults> {
  const pairs = text
    .split(',')
    .filter(part => part.trim() !== '')
    .map(part => {
      const [name = '', number = ''] = part.split('=').map(text => text.trim())
      return [name, number === '' ? Number.NaN : Number(number)] as const
    })
  const given = Object.fromEntries(pairs)
  // This call only validates: it throws for an unknown name or an invalid number.
  faultsWith(noFaults, given)
  return given
}

/**
 * Replaces some of the faults.
 * @throws SetupError `InvalidDefinition` for an unknown name or an invalid number.
 */
export function faultsWith(before: GatewayFaults, given: Readonly<Record<string, unknown>>): GatewayFaults {
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(noFaults, name)) throw wrong(`one of ${Object.keys(noFaults).join(', ')}`, `'${name}'`)
    const isShare = !inMs.includes(name) && name !== 'seed'
    if (typeof value !== 'number' || !(value >= 0) || value > (isShare ? 1 : Number.MAX_SAFE_INTEGER))
      throw wrong(
        `${name}= with ${isShare ? 'a share from 0 to 1' : inMs.includes(name) ? 'milliseconds' : 'a number'}`,
        String(value),
      )
  }
  const faults = { ...before, ...given }
  const sum = shared.reduce((total, name) => total + faults[name], 0)
  // Shares that add up to exactly 1 can exceed it by a rounding error.
  if (sum > 1 + Number.EPSILON) throw wrong(`${shared.join(', ')} together at most 1`, String(sum))
  return faults
}

function wrong(expected: string, found: string): SetupError {
  return new SetupError('InvalidDefinition', `gateway faults: expected ${expected}, found ${found}`, {
    found,
  })
}
