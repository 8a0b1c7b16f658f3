/** Published events, wherever the runtime is: consumer groups, and streams that continue after an id. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, beforeEach, suite, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { EventSourceParserStream } from 'eventsource-parser/stream'
import type { DeadLetterView } from '#actors/contract/views.ts'
import type { EventPage } from '#actors/ports/event-log.ts'
import { type Client, type ConsumerGroup, connect, type Runtime } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { startRuntime } from '#test/support/members.ts'
import { type News, newsroom, publish } from '#test/support/newsroom.ts'
import { memberLimits, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const common = {
  actors: [newsroom],
  limits: { ...memberLimits, controlCloseMsMax: 50, leaveMsMax: 100, eventsWaitingMax: 50 },
  logger: { warn() {}, error() {} },
}
/** No lease expires because the machine is busy. */
const steady = { leaseMs: TIMEOUT_MS }
const numbers = (count: number) => Array.from({ length: count }, (_, n) => n)

/** A runtime behind HTTP, a client of it, and a new group for each test. */
class Fixture {
  readonly path = mkdtempSync(join(tmpdir(), 'perdure-events-'))
  readonly http = createServer((request, response) => this.runtime.handler(request, response))
  servers: string | undefined
  runtime!: Runtime
  client!: Client
  group!: ConsumerGroup<Extract<News, { type: 'story' }>>

  get place(): { path: string } | { servers: string } {
    return this.servers === undefined ? { path: this.path } : { servers: this.servers }
  }

  async start(): Promise<void> {
    const { path, servers } = this
    this.runtime = await startRuntime({
      ...common,
      path,
      ...(servers && { cluster: { servers, shards: 3 } }),
    })
  }

  readers(client: Client): Promise<Fixture['group']> {
    // The tests share their runtime, so a group must skip the events of earlier tests.
    return client.consumerGroup('readers', newsroom, { events: ['story'], from: 'now' })
  }

  async handled(count: number, group: ConsumerGroup<unknown> = this.group): Promise<void> {
    await until(async () => (await group.status()).handled >= count || undefined)
  }

  fetch(path: string, init?: RequestInit): Promise<Response> {
    return fetch(`http://127.0.0.1:${(this.http.address() as AddressInfo).port}${path}`, init)
  }

  /** The dead letter with `text` in its error, once the group has dead-lettered `count` events. */
  async letter(count: number, text: string): Promise<DeadLetterView> {
    await until(async () => (await this.group.status()).deadLettered === count || undefined)
    const { deadLetters } = (await (await this.fetch('/dead-letters')).json()) as {
      deadLetters: DeadLetterView[]
    }
    const found = deadLetters.filter(({ error }) => error.message.includes(text))
    assert.equal(found.length, 1, deadLetters.map(({ error }) => error.message).join('\n'))
    return found[0]!
  }

  async stream(
    path: string,
    lastId: string,
  ): Promise<AsyncIterable<{ id?: string | undefined; data: string }>> {
    const { body } = await this.fetch(path, { headers: { 'last-event-id': lastId } })
    return body!.pipeThrough(new TextDecoderStream()).pipeThrough(new EventSourceParserStream())
  }

  /** Kills a consumer in another process while it handles an event. Returns the event's idempotency key. */
  async killConsumer(): Promise<string> {
    const program = new URL('../support/consumer-program.ts', import.meta.url)
    const child = new ChildProgram(program, [JSON.stringify(this.place)])
    return child.ready().finally(() => child.end())
  }
}

/** @param servers absent for an embedded runtime */
export function eventsContract(name: string, servers?: () => string): void {
  suite(name, () => {
    const w = new Fixture()
    before(async () => {
      w.servers = servers?.()
      await w.start()
      w.client = await connect({ ...common, ...w.place })
      await once(w.http.listen(0, '127.0.0.1'), 'listening')
    })
    beforeEach(async () => {
      w.group = await w.readers(w.client)
    })
    afterEach(() => w.group.remove())
    after(async () => {
      w.http.close().closeAllConnections()
      await w.client.close()
      await w.runtime.stop()
      rmSync(w.path, { recursive: true, force: true, maxRetries: 20 })
    })
    for (const tests of [delivery, failures, restarts, streams]) tests(w)
  })
}

function delivery(w: Fixture): void {
  test('each group gets the events that it asks for, from its creation or from the start', async () => {
    await publish(w.client, 'a.b/c', 1, { type: 'rumour' })
    const late = await w.client.consumerGroup('late', newsroom, { from: 'now' })
    const all = await w.runtime.consumerGroup('all', newsroom, { from: 'start' })
    await publish(w.client, 'a.b/c', 2)
    const keys = new Set<string>()
    const cases = [
      [w.group, [1, 2]],
      [late, [2]],
      [all, [1, 'rumour', 2]],
    ] as const
    for (const [group, expected] of cases) {
      const got: unknown[] = []
      await using _ = (group as ConsumerGroup<News>).consume(({ event, key, idempotencyKey }) => {
        got.push([key, event.type === 'story' ? event.n : event.type])
        keys.add(idempotencyKey)
      }, steady)
      await w.handled(expected.length, group)
      assert.deepEqual(
        got,
        expected.map(one => ['a.b/c', one]),
      )
    }
    assert.equal(keys.size, 6)
  })

  test('consumers share a backlog: each event once, those of an actor serially and in order', async () => {
    const got = new Map(numbers(22).map(n => [`shared-${n}`, [] as number[]]))
    for (const half of [0, 50])
      await Promise.all([...got.keys()].map(key => publish(w.client, key, ...numbers(50).map(n => half + n))))
    const working = new Set<unknown>()
    for (const group of [w.group, await w.readers(w.runtime)])
      group.consume(
        async ({ key, event }) => {
          got.get(key)!.push(event.n)
          await until(() => working.add(group).size === 2 || undefined)
          if (event.n % 25 === 0) await turn()
          got.get(key)!.push(event.n)
        },
        { ...steady, concurrency: 8 },
      )
    await w.handled(2_200)
    for (const seen of got.values())
      assert.deepEqual(
        seen,
        numbers(100).flatMap(n => [n, n]),
      )
  })

  test('a group name is bound to one event filter until the group is removed', async () => {
    const conflict = { code: 'IdConflict' }
    await assert.rejects(w.client.consumerGroup('readers', newsroom, { events: ['rumour'] }), conflict)
    const consumer = (await w.readers(w.runtime)).consume(() => {})
    await w.group.remove()
    const next = await w.client.consumerGroup('readers', newsroom)
    assert.match((await consumer.closed)!.message, /was removed/)
    await assert.rejects(w.group.status(), { code: 'NotFound' })
    await w.group.remove()
    assert.equal((await next.status()).handled, 0, 'an old handle does not remove its successor')
    await next.remove()
  })
}

function failures(w: Fixture): void {
  test('actors whose handlers hang do not block the others, and catch up in order', async () => {
    const got = new Map(['slow-1', 'slow-2', 'quick'].map(key => [key, [] as number[]]))
    let resume = () => {}
    const resumed = new Promise<void>(resolve => {
      resume = resolve
    })
    for (const group of [w.group, await w.readers(w.runtime)])
      group.consume(
        async ({ key, event }) => {
          if (key !== 'quick') await resumed
          got.get(key)?.push(event.n)
        },
        { ...steady, attemptMs: TIMEOUT_MS },
      )
    for (const part of numbers(11))
      for (const key of ['slow-1', 'slow-2'])
        await publish(w.client, key, ...numbers(100).map(n => 100 * part + n))
    await publish(w.client, 'quick', 0, 1)
    await w.handled(2)
    resume()
    await publish(w.client, 'slow-1', 1_100)
    await w.handled(2_203)
    assert.deepEqual([...got.values()], [numbers(1_101), numbers(1_100), [0, 1]])
  })

  test('a failing event is retried before later ones, is dead-lettered, and can be redriven', async () => {
    const got: string[] = []
    let isFixed = false
    w.group.consume(
      ({ event, attempt }) => {
        got.push(`${event.n}#${attempt}:${event.text?.length ?? 0}`)
        if (event.n === 1 && !isFixed) throw new Error('no ink')
        if (event.n === 2 && !isFixed) throw new RangeError('too long')
      },
      { ...steady, retry: { attempts: 3, initialMs: 1, nonRetryable: ['RangeError'] } },
    )
    await publish(w.client, 'failing', 1, { type: 'story', n: 2, text: 'x'.repeat(300_000) }, 3)
    await w.handled(1)
    assert.deepEqual(got.splice(0), ['1#1:0', '1#2:0', '1#3:0', '2#1:300000', '3#1:0'])
    isFixed = true
    for (const text of ["'story' of newsroom/failing failed in attempt 3: no ink", 'too long']) {
      const { id } = await w.letter(2, text)
      const headers = { 'content-type': 'application/json' }
      assert.equal((await w.fetch(`/dead-letters/${id}/retry`, { method: 'POST', headers })).status, 200)
    }
    await w.handled(3)
    assert.deepEqual(got, ['1#1:0', '2#1:300000'])
  })

  test('the events of a killed consumer go to another, under the same idempotency key', async () => {
    await publish(w.client, 'killed', 1, 2)
    const first = await w.killConsumer()
    const got: unknown[] = []
    w.group.consume(
      ({ event, attempt, idempotencyKey }) => got.push([event.n, attempt, idempotencyKey === first]),
      steady,
    )
    await w.handled(2)
    assert.deepEqual(got, [
      [1, 2, true],
      [2, 1, false],
    ])
  })

  test('an event whose consumer dies in its last attempt becomes a dead letter', async () => {
    await publish(w.client, 'deadly', 1, 2)
    await w.killConsumer()
    const got: number[] = []
    w.group.consume(({ event }) => got.push(event.n), { ...steady, retry: { attempts: 1 } })
    await w.letter(1, 'newsroom/deadly lost its consumer')
    await w.handled(1)
    assert.deepEqual(got, [2])
  })
}

function restarts(w: Fixture): void {
  test('a pending event that was erased is skipped without a dead letter', async () => {
    await publish(w.client, 'lost', 1)
    const consumer = w.group.consume(() => {
      void consumer.stop()
      throw new Error('later')
    }, steady)
    await consumer.closed
    await w.client.actor(newsroom, 'lost').erase()
    w.group.consume(() => {}, steady)
    await until(async () => (await w.group.status()).pending === 0 || undefined)
    for await (const { error } of w.client.deadLetters.list())
      assert.doesNotMatch(error.message, /no longer stored/)
  })

  test('a stop lets the running handler finish; a remote consumer continues after the restart', async () => {
    await publish(w.client, 'stopping', 1, 2)
    const got: string[] = []
    let finish = () => {}
    ;(await w.readers(w.runtime)).consume(({ event }) => {
      got.push(`inside ${event.n}`)
      return new Promise<void>(resolve => {
        finish = resolve
      })
    }, steady)
    await until(() => got[0])
    w.group.consume(({ event, attempt }) => got.push(`outside ${event.n}#${attempt}`), steady)
    const stopped = w.runtime.stop()
    finish()
    await stopped
    await w.start()
    await publish(w.client, 'stopping', 3)
    await w.handled(3)
    assert.deepEqual(got, ['inside 1', 'outside 2#1', 'outside 3#1'])
  })

  test('a handle gives each event once, over a restart and to a reader that falls behind', async () => {
    await publish(w.client, 'followed', -1)
    const events = w.client.actor(newsroom, 'followed').events()
    await publish(w.client, 'followed', 0, 1)
    const got: number[] = []
    for await (const { event } of events) {
      if (event.type === 'story') got.push(event.n)
      if (got.length === 1) await publish(w.client, 'followed', ...numbers(120).slice(2))
      if (got.length === 121) break
      if (got.length < 120) continue
      await w.runtime.stop()
      await w.start()
      await publish(w.runtime, 'followed', 120)
    }
    assert.deepEqual(got, numbers(121))
  })
}

function streams(w: Fixture): void {
  test("an actor's stream continues after Last-Event-ID, also within an entry", async () => {
    await publish(w.client, 'sse', 0, 1, 2)
    const got: number[] = []
    let lastId = '0'
    for (const upTo of [2, 5, 8])
      for await (const { id, data } of await w.stream('/actors/newsroom/sse/events', lastId)) {
        lastId = id!
        const count = got.push(JSON.parse(data).n)
        if (count % 3 === 0) await publish(w.client, 'sse', count, count + 1, count + 2)
        if (count === upTo) break
      }
    assert.deepEqual(got, numbers(8))
  })

  test('the log of a type continues after Last-Event-ID', async () => {
    let lastId = ''
    for await (const { id } of await w.stream('/events/newsroom', '')) {
      lastId = id!
      break
    }
    for (const key of ['log-1', 'log-2']) {
      await publish(w.client, key, 7)
      for await (const { id, data } of await w.stream('/events/newsroom', lastId)) {
        const { events } = JSON.parse(data) as EventPage
        if (events.length === 0) continue
        assert.deepEqual(
          events.map(({ address }) => address),
          [`newsroom/${key}`],
        )
        lastId = id!
        break
      }
    }
  })

  test('a malformed or future id is refused before the stream begins', async () => {
    const paths = [
      '/events/newsroom?after=x',
      '/actors/newsroom/x/events?after=1.x',
      '/actors/newsroom/x/events?after=9.1',
    ]
    assert.deepEqual(
      await Promise.all(paths.map(async path => (await w.fetch(path)).status)),
      [400, 400, 404],
    )
  })
}
