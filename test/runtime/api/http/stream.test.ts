import assert from 'node:assert/strict'
import { type IncomingMessage, request } from 'node:http'
import type { Socket } from 'node:net'
import { suite, test } from 'node:test'
import { createParser } from 'eventsource-parser'
import { decode } from '#actors/codec/codec.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { slowTest } from '#test/support/effort.ts'
import { HttpFixture, parcel } from '#test/support/http-fixture.ts'
import { until } from '#test/support/until.ts'

const P = '/actors/parcel/p-1'

async function born(fixture: HttpFixture): Promise<void> {
  await fixture.ask(`${P}/start`, { body: { input: { to: 'Ann' } } })
}

async function weigh(fixture: HttpFixture, from: number, to: number): Promise<void> {
  const p = fixture.rt.actor(parcel, 'p-1')
  for (let grams = from; grams <= to; grams++) await p.send({ type: 'WEIGH', grams })
}

const upTo = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, n) => from + n)

suite('streams over HTTP', () => {
  test('a stream whose actor was replaced gives the browser an id from which it cannot resume', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    await weigh(fixture, 1, 2)
    const stream = await fixture.events(`${P}/changes?after=0`)
    await stream.take(3)
    await fixture.rt.actor(parcel, 'p-1').erase()
    await born(fixture)
    let last = await stream.next()
    while (last?.event === 'change') last = await stream.next()
    assert.equal(last?.event, 'failed')
    await weigh(fixture, 1, 9)
    assert.equal((await fixture.events(`${P}/changes?after=${last.id}`)).response.status, 404)
  })

  test('changes: past states, then live ones, each with its seq as event id', async () => {
    await using fixture = await HttpFixture.open({ readAheadEntriesMax: 4 })
    await born(fixture)
    await weigh(fixture, 1, 9)
    const stream = await fixture.events(`${P}/changes?after=0`)
    assert.equal(stream.response.headers.get('content-type'), 'text/event-stream; charset=utf-8')
    const first = await stream.next()
    assert.deepEqual([first?.event, first?.id], ['change', '1'])
    const past = await stream.take<ActorView>(9)
    assert.deepEqual(
      past.map(view => view.seq),
      upTo(2, 10),
    )
    assert.equal(past[0]?.state, undefined)
    await weigh(fixture, 10, 12)
    const [, , last] = await stream.take<ActorView>(3)
    assert.deepEqual((last!.context as { grams: unknown }).grams, upTo(3, 12))
    stream.close()
  })

  test('a reader that reconnects resumes after Last-Event-ID and misses nothing', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const seqs: number[] = []
    const adding = weigh(fixture, 1, 60)
    let lastId = '0'
    for (const share of [7, 1, 20, 33]) {
      const stream = await fixture.events(`${P}/changes?after=999`, { 'last-event-id': lastId })
      for (let n = 0; n < share; n++) {
        const event = await stream.next()
        lastId = event!.id!
        seqs.push(Number(lastId))
      }
      stream.close()
    }
    await adding
    assert.deepEqual(seqs, upTo(1, 61))
  })

  test('a seq beyond the history is refused, so that a browser stops reconnecting', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    for (const asked of [
      fixture.ask(`${P}/changes`, { headers: { 'last-event-id': '999' } }),
      fixture.ask(`${P}/changes?after=2`),
    ]) {
      const { status, body } = await asked
      const { code, details } = body.error as { code: string; details: { lastSeq: number } }
      assert.deepEqual([status, code, details.lastSeq], [404, 'NotFound', 1])
    }
  })

  test('changes without `after` begin with the next state', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const stream = await fixture.events(`${P}/changes`)
    await weigh(fixture, 1, 1)
    const [view] = await stream.take<ActorView>(1)
    assert.equal(view?.seq, 2)
    stream.close()
  })

  test('events: the events that the actor emits', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const stream = await fixture.events(`${P}/events`)
    await weigh(fixture, 1, 3)
    const event = await stream.next()
    assert.deepEqual([event?.event, JSON.parse(event!.data)], ['emitted', { type: 'WEIGHED', grams: 1 }])
    assert.deepEqual(await stream.take(2), [
      { type: 'WEIGHED', grams: 2 },
      { type: 'WEIGHED', grams: 3 },
    ])
    stream.close()
  })

  test('the msgpack encoding is lossless and includes the encoded state', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const stream = await fixture.events(`${P}/changes?after=0&encoding=msgpack`)
    const event = await stream.next()
    const view = decode(Buffer.from(event!.data, 'base64')) as ActorView
    assert.ok(view.state instanceof Uint8Array)
    assert.deepEqual((view.context as { rich: { at: Date } }).rich.at, new Date(0))
    stream.close()
  })

  test('an idle stream sends keep-alive comments on a timer', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const stream = await fixture.events(`${P}/changes`)
    await fixture.rt.advance(14_999)
    await fixture.rt.advance(1)
    await stream.comment()
    assert.equal(stream.comments.length, 1)
    stream.close()
  })

  test('a stream ends with a `failed` event when the runtime stops', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const streams = [await fixture.events(`${P}/changes`), await fixture.events(`${P}/events`)]
    await fixture.rt.stop()
    for (const stream of streams) {
      const last = await stream.next()
      assert.equal(last?.event, 'failed')
      assert.equal(JSON.parse(last!.data).error.code, 'Unavailable')
      assert.equal(await stream.next(), undefined)
    }
  })

  test('the subscription is released when the reader disconnects', async () => {
    await using fixture = await HttpFixture.open()
    await born(fixture)
    const { followers } = fixture.rt.engine.shard.host
    const stops: number[] = []
    const follow = followers.onStep.bind(followers)
    followers.onStep = (address, listener) => {
      const stop = follow(address, listener)
      return () => {
        stops.push(1)
        stop()
      }
    }
    const stream = await fixture.events(`${P}/changes?after=0`)
    await stream.take(1)
    stream.close()
    await weigh(fixture, 1, 1)
    await until(() => stops[0])
  })
})

/** Opens a stream and does not read from it until it is resumed. */
function stalled(fixture: HttpFixture, path: string): Promise<IncomingMessage> {
  const { hostname, port } = new URL(fixture.url)
  const outgoing = request({ hostname, port, path, headers: { accept: 'text/event-stream' } })
  const opened = new Promise<IncomingMessage>(resolve => {
    outgoing.once('response', response => {
      response.pause()
      resolve(response)
    })
  })
  outgoing.on('error', () => {})
  outgoing.end()
  return opened
}

suite('a stalled reader', () => {
  const BYTES = 50_000
  const COUNT = 300

  /** Creates 15 MB of large states, and a reader that has consumed almost none of them. */
  async function stuck(fixture: HttpFixture) {
    const sockets = new Set<Socket>()
    fixture.server.on('connection', socket => sockets.add(socket))
    const p = fixture.rt.actor(parcel, 'p-1')
    await p.start({ to: 'x'.repeat(BYTES) })
    const response = await stalled(fixture, `${P}/changes?after=0`)
    await Promise.all(upTo(1, COUNT).map(grams => p.send({ type: 'WEIGH', grams })))
    const waiting = () => [...sockets].reduce((sum, socket) => sum + socket.writableLength, 0)
    while (waiting() === 0) await new Promise(setImmediate)
    return { response, waiting }
  }

  /** Reads the rest and returns whether the response was complete. */
  async function rest(response: IncomingMessage): Promise<boolean> {
    const closed = new Promise<void>(resolve => response.once('close', resolve))
    response.on('error', () => {}).resume()
    await closed
    return response.complete
  }

  slowTest('causes no unbounded buffering, and gets every state once it reads', async () => {
    await using fixture = await HttpFixture.open()
    const { response, waiting } = await stuck(fixture)
    assert.ok(waiting() < 10 * BYTES, `${waiting()} bytes wait`)
    const ids: number[] = []
    const parser = createParser({ onEvent: event => ids.push(Number(event.id)) })
    response.setEncoding('utf8')
    for await (const chunk of response) {
      parser.feed(chunk as string)
      if (ids.at(-1) === COUNT + 1) break
    }
    assert.deepEqual(ids, upTo(1, COUNT + 1))
  })

  test('is disconnected after streamStallMsMax', async () => {
    await using fixture = await HttpFixture.open({ streamStallMsMax: 1_000 })
    const { response, waiting } = await stuck(fixture)
    await fixture.rt.advance(999)
    assert.ok(waiting() > 0)
    await fixture.rt.advance(1)
    assert.equal(await rest(response), false)
  })

  test('does not keep a runtime from stopping, nor its server from closing', async () => {
    await using fixture = await HttpFixture.open()
    const { response } = await stuck(fixture)
    await fixture.rt.stop()
    assert.equal(await rest(response), false)
    await new Promise(resolve => fixture.server.close(resolve))
  })
})
