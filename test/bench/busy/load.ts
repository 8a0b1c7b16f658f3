/** The load of the busy bench, and the messages between the bench and the process of its runtime. */
import { setTimeout as delay } from 'node:timers/promises'
import { journalFiles } from '#journal/files/directory.ts'
import { readHighWater } from '#journal/files/high-water.ts'
import { inFlight } from '../in-flight.ts'

export const WAYS = ['send', 'send with an id', 'source'] as const
export const IN_FLIGHT = 512
/** Up to this rate a pause follows each event, so that a stall does not put several events into one commit. */
export const SLOW_PER_SECOND = 200

export interface Setting {
  readonly way: (typeof WAYS)[number]
  readonly path: string
  readonly servers: string
  readonly actors: number
}

/** `count` events, whose numbers begin at `first`. Without `perSecond` they come as fast as possible. */
export interface Load {
  readonly first: number
  readonly count: number
  readonly perSecond?: number | undefined
}

/** The runtime sends itself the load, if there is one, and answers once its journal has that many entries. */
export interface Request {
  readonly send?: Load
  readonly entries: number
}

/** Totals since the start of the process. Only Linux tells the bytes; elsewhere they are NaN. */
export interface Usage {
  readonly position: number
  readonly commits: number
  readonly cpuUs: number
  readonly writtenBytes: number
}

/** The actor of the event with that number. The factor is a prime, so that events visit all actors in a scattered order. */
export function keyOf(number: number, actors: number): string {
  return `device-${(number * 1_000_003) % actors}`
}

/** Returns the number and the last position of the newest commit in a data directory. */
export function lastCommitIn(path: string): { number: number; position: number } {
  const mark = readHighWater(journalFiles(path).highWater)
  return typeof mark === 'object' ? mark : { number: 0, position: 0 }
}

export async function pace(
  { first, count, perSecond }: Load,
  send: (number: number) => Promise<void>,
): Promise<void> {
  if (perSecond === undefined) {
    await inFlight(
      count,
      IN_FLIGHT,
      index => send(first + index),
      () => {},
    )
    return
  }
  const began = performance.now()
  const running: Promise<void>[] = []
  for (let index = 0; index < count; index++) {
    const sent = send(first + index)
    running.push(sent)
    const leftMs = began + (1_000 * (index + 1)) / perSecond - performance.now()
    if (perSecond <= SLOW_PER_SECOND) await sent.then(() => delay(1_000 / perSecond))
    else if (leftMs > 0) await delay(leftMs)
  }
  await Promise.all(running)
}
