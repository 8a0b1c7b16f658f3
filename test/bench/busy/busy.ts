/**
 * The busy bench: what one small event costs a machine that never ends, at a steady rate. Few events share a commit then,
 * so each costs far more than under full load. An aged actor's record holds all the ids that it has room for.
 */

import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { limits } from '#actors/limits/limits.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream } from '#test/support/source-fixture.ts'
import { buildAsShipped } from '../as-shipped.ts'
import type { Bench, Line } from '../bench.ts'
import { round } from '../statistics.ts'
import {
  keyOf,
  lastCommitIn,
  pace,
  type Request,
  type Setting,
  SLOW_PER_SECOND,
  type Usage,
  WAYS,
} from './load.ts'

const PROGRAM = new URL('./devices.ts', import.meta.url)
/** Until V8 has compiled the code that runs for each commit, a commit costs twice as much. */
const WARM_UP = { count: 2_000, perSecond: 200 }
/** Each row includes the work that the journal has put off, and so waits for that long. */
const SETTLE_MS = 2_000 + limits.materializeIntervalMs
const SLOW = { perSecond: 100, count: 1_000 }
const AGES = [
  { age: 'young', eventsBefore: 0, rates: [SLOW] },
  // An actor stores a snapshot every 100 entries. After 110 events, no row has the snapshots of all actors.
  { age: 'aged', eventsBefore: 110, rates: [SLOW, { perSecond: 1_000, count: 5_000 }] },
]

type Scope = Parameters<typeof rawStream>[0]

/** Sends events to the actors of one runtime, and returns what each event has cost once the journal is idle. */
type Fleet = (count: number, perSecond?: number) => Promise<Line>

export const busyBench: Bench = {
  name: 'busy',
  question: 'what one small event costs a young and an aged actor, at a steady rate',
  async *run({ actors = 1_000, scale = 1, directory, progress }) {
    const ends: (() => unknown)[] = []
    const scope: Scope = { after: end => void ends.unshift(end as () => unknown) }
    try {
      const fleets: Fleet[] = []
      for (const way of WAYS)
        fleets.push(await startFleet({ way, actors, path: join(directory, way) }, scope))
      // The ways run at the same time, so that a change in the machine's speed affects them alike.
      const apply = (count: number, perSecond?: number) =>
        Promise.all(fleets.map(fleet => fleet(Math.ceil(count), perSecond)))
      for (const { age, eventsBefore, rates } of AGES) {
        progress(`${age} actors: warming up`)
        if (eventsBefore > 0) await apply(eventsBefore * actors)
        await apply(WARM_UP.count * scale, WARM_UP.perSecond)
        for (const { perSecond, count } of rates) {
          progress(`${age} actors: ${perSecond} events a second`)
          for (const cost of await apply(count * scale, perSecond))
            yield { bench: 'busy', age, perSecond, ...cost }
        }
      }
    } finally {
      for (const end of ends) await end()
    }
  },
}

async function startFleet(setting: Omit<Setting, 'servers'>, scope: Scope): Promise<Fleet> {
  const { way, actors, path } = setting
  const { url: servers } = await serverFor(scope, { cores: 1 })
  const { publish } = await rawStream(scope, servers)
  const ask = await startRuntime({ ...setting, servers }, scope)
  let events = 0
  return async (count, perSecond) => {
    // Besides its events, each actor has an entry for its start.
    const before = await ask({ entries: actors + events })
    const load = { first: events, count, perSecond }
    events += count
    const entries = actors + events
    async function publishEvent(number: number): Promise<void> {
      await publish([keyOf(number, actors)])
      // Like `send`, a slow publisher waits until its event is committed.
      const isSlow = perSecond !== undefined && perSecond <= SLOW_PER_SECOND
      while (isSlow && lastCommitIn(path).position <= actors + number) await delay(1)
    }
    if (way === 'source') await pace(load, publishEvent)
    await ask(way === 'source' ? { entries } : { send: load, entries })
    await delay(SETTLE_MS)
    const after = await ask({ entries })
    assert.equal(after.position, entries, 'each event is applied once')
    const perEvent = (name: keyof Usage) => (after[name] - before[name]) / count
    return {
      way,
      commits: round(perEvent('commits')),
      writtenKb: Number.isNaN(after.writtenBytes) ? null : round(perEvent('writtenBytes') / 1_000),
      cpuUs: round(perEvent('cpuUs')),
    }
  }
}

/** Starts the process of the runtime, and returns a function that sends it a request. */
async function startRuntime(setting: Setting, scope: Scope): Promise<(request: Request) => Promise<Usage>> {
  const child = fork(await buildAsShipped(PROGRAM), [JSON.stringify(setting)], { serialization: 'advanced' })
  const exited = once(child, 'exit')
  scope.after(async () => {
    if (child.connected) child.disconnect()
    await exited
  })
  async function nextMessage(): Promise<Usage> {
    const failure = exited.then(([code]) => Promise.reject(new Error(`the runtime ended with ${code}`)))
    return (await Promise.race([once(child, 'message'), failure]))[0]
  }
  await nextMessage()
  return request => {
    child.send(request)
    return nextMessage()
  }
}
