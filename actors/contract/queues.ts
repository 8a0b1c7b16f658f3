/** Work queues: their settings and bounds, and what workers and runtimes send each other. */

import { SetupError } from '../errors/errors.js'
import { type Names, suggestion } from '../options/option-names.js'
import {
  anything,
  array,
  type Described,
  described,
  number,
  object,
  oneOf,
  text,
  truth,
  whole,
} from './schema.js'

/** Limits that hold over all processes together. */
export interface Throttle {
  /** Attempts that run at a time. */
  readonly concurrency?: number | undefined
  /** Attempts that begin in a second. May be a fraction. */
  readonly perSecond?: number | undefined
}

export interface QueueOptions extends Throttle {
  /** Only workers run the queue's activities, which wait while there is none. */
  readonly elsewhere?: boolean
}

const QUEUE_OPTIONS = Object.keys({
  concurrency: true,
  perSecond: true,
  elsewhere: true,
} satisfies Names<QueueOptions>)

/** `'elsewhere'` leaves all queues to workers. */
export type QueueSettings = 'elsewhere' | Readonly<Record<string, QueueOptions>>

/** Whether attempts of the activity must be claimed before they begin. */
export function isQueued({
  queue,
  throttle,
}: {
  readonly queue?: string
  readonly throttle?: Throttle
}): boolean {
  return queue !== undefined || throttle !== undefined
}

export function queueOptions(settings: QueueSettings | undefined, queue: string | undefined): QueueOptions {
  if (settings === undefined || queue === undefined) return {}
  if (settings === 'elsewhere') return { elsewhere: true }
  return Object.hasOwn(settings, queue) ? settings[queue]! : {}
}

/** @throws SetupError `InvalidDefinition` */
export function assertQueueSettings(settings: QueueSettings | undefined): void {
  if (settings === undefined || settings === 'elsewhere') return
  if (!isObject(settings)) refuseOption('queues', "'elsewhere', or options by the names of queues", settings)
  for (const [queue, options] of Object.entries(settings)) {
    const name = `queues.${queue}`
    if (!isObject(options)) refuseOption(name, 'an object', options)
    const { concurrency, perSecond, elsewhere = false, ...others } = options
    for (const other of Object.keys(others))
      refuseOption(name, 'concurrency, perSecond or elsewhere', `${other}${suggestion(other, QUEUE_OPTIONS)}`)
    if (typeof elsewhere !== 'boolean') refuseOption(`${name}.elsewhere`, 'true or false', elsewhere)
    assertThrottle({ concurrency, perSecond }, `${name}.`)
  }
}

/** @throws SetupError `InvalidDefinition` */
export function assertThrottle({ concurrency = 1, perSecond = 1 }: Throttle, prefix = ''): void {
  if (!Number.isSafeInteger(concurrency) || concurrency < 1)
    refuseOption(`${prefix}concurrency`, 'an integer of at least 1', concurrency)
  if (!Number.isFinite(perSecond) || perSecond <= 0)
    refuseOption(`${prefix}perSecond`, 'a number above 0', perSecond)
}

export function refuseOption(option: string, expected: string, found: unknown): never {
  const message = `option ${option}: expected ${expected}, found ${String(found)}`
  throw new SetupError('InvalidDefinition', message, { option, expected, found })
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export const pollOptions = {
  max: described(whole, 'Attempts at the most; 1 when absent. 0 only says that the worker is connected.'),
  timeoutMs: described(whole, 'Milliseconds to wait for the first attempt.'),
  activities: described(array(text), 'Names of the activities that the worker runs; all when absent.'),
  leaseMs: described(whole, 'An attempt fails after that many milliseconds without a heartbeat.'),
  perSecond: described(number, 'Attempts that all workers of the queue together begin in a second.'),
}

/** An attempt that a worker holds. */
export const LeasedTask = object(
  {
    token: text,
    lease: described(whole, 'Identifies this lease of the attempt, for `release`.'),
    activity: text,
    actor: text,
    input: anything,
    attempt: whole,
    idempotencyKey: text,
    timeoutMs: described(number, 'Milliseconds within which the result is due.'),
    leaseMs: described(number, 'Milliseconds within which each heartbeat is due; 0: none is expected.'),
    heartbeatMs: number,
    once: truth,
    nonRetryable: array(text),
  },
  { lastHeartbeat: anything, traceparent: text },
)
export type LeasedTask = Described<typeof LeasedTask>

/** The error of an attempt, as a worker reports it. */
export const ReportedError = object(
  { message: text },
  {
    name: text,
    code: text,
    details: anything,
    /** Cause of the error, in the same form. */
    cause: anything,
    /** Whether the attempt may be repeated, if its policy allows it. Default: true. */
    retry: truth,
    /** The least wait before the next attempt. */
    retryAfterMs: number,
    /** Kept in the actor's history only. */
    stack: text,
  },
)

export const WorkerReport = object(
  {
    token: text,
    type: described(
      oneOf('done', 'beat', 'release', 'handOff', 'emit'),
      '`done` with `output` or `error`; `beat` with `details`; `release` with `lease` returns the attempt to its queue; ' +
        '`handOff` ends the lease and leaves the attempt to whoever has the token; `emit` sends `event` to listeners.',
    ),
  },
  { output: anything, error: ReportedError, details: anything, lease: whole, event: anything },
)
export type WorkerReport = Described<typeof WorkerReport>

/** Without `error`, the report was accepted. */
export const ReportResult = object({}, { error: object({ code: text, message: text, retryable: truth }) })
export type ReportResult = Described<typeof ReportResult>
