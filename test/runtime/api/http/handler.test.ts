import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { behavior } from '#actors/model/definition.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { codeOf, HttpFixture, parcel, strict } from '#test/support/http-fixture.ts'

const P = '/actors/parcel/p-1'

suite('the HTTP handler', () => {
  test('starts an actor once, and serves ask, tell, get and terminate for it', async () => {
    await using fixture = await HttpFixture.open()
    const born = await fixture.ask(`${P}/start`, { body: { input: { to: 'Ann' } } })
    assert.equal(born.status, 201)
    assert.equal(born.body.ok, true)
    assert.equal(born.body.created, true)
    const other = await fixture.ask(`${P}/start`, { body: { input: { to: 'Bob' } } })
    assert.deepEqual([other.status, codeOf(other)], [409, 'AlreadyExists'])
    const again = await fixture.ask(`${P}/start`, { body: { input: { to: 'Ann' } } })
    assert.deepEqual([again.status, again.body.created], [200, false])

    const asked = await fixture.ask(`${P}/ask`, { body: { type: 'WEIGH', grams: 5 } })
    const { id, value, tags, context, status, seq, state } = asked.body.snapshot as Record<string, unknown>
    assert.deepEqual(
      [id, value, tags, status, seq, state],
      ['parcel/p-1', { open: 'waiting' }, ['waiting'], 'active', 2, undefined],
    )
    assert.deepEqual(context, {
      to: 'Ann',
      rich: {
        at: { $date: '1970-01-01T00:00:00.000Z' },
        many: { $map: [['a', { $bigint: '1' }]] },
        bytes: { $bytes: 'AQI=' },
      },
      grams: [5],
    })
    const told = await fixture.ask(`${P}/send`, { body: { event: { type: 'WEIGH', grams: 6 } } })
    assert.deepEqual([told.status, told.body.duplicate, 'snapshot' in told.body], [200, false, false])
    const once = { body: { type: 'WEIGH', grams: 7 }, headers: { 'idempotency-key': 'once' } }
    const [first, repeated] = [await fixture.ask(`${P}/send`, once), await fixture.ask(`${P}/send`, once)]
    assert.deepEqual([first.status, first.body.duplicate, repeated.body.duplicate], [200, false, true])
    const then = await fixture.ask(`${P}?atSeq=2`)
    assert.deepEqual((then.body.actor as { context: { grams: unknown } }).context.grams, [5])
    const end = { body: { reason: 'lost' }, headers: { 'idempotency-key': 'end' } }
    for (const duplicate of [false, true]) {
      const { status, body } = await fixture.ask(`${P}/terminate`, end)
      assert.deepEqual([status, body.id, body.duplicate], [200, 'end', duplicate])
    }
    const now = await fixture.ask(P)
    assert.equal((now.body.actor as { status: unknown }).status, 'stopped')
  })

  test('start and ask with `until` return the first matching state from the command on', async () => {
    await using fixture = await HttpFixture.open()
    const birth = { body: { input: { to: 'Ann' } }, headers: { 'idempotency-key': 'birth' } }
    await fixture.ask(`${P}/start`, birth)
    const approve = { body: { type: 'APPROVE', by: 'eve' }, headers: { 'idempotency-key': 'a-1' } }
    const sent = await fixture.ask(`${P}/ask?until=sent`, approve)
    assert.equal((sent.body.snapshot as { value: unknown }).value, 'sent')
    const born = await fixture.ask(`${P}/start?until=sent`, birth)
    assert.deepEqual([born.body.duplicate, born.body.snapshot], [true, sent.body.snapshot])
    const waiting = fixture.ask(`${P}/ask?until=%23settled`, { body: { type: 'WEIGH', grams: 1 } })
    await fixture.rt.actor(parcel, 'p-1').waitFor(s => s.context.grams.includes(1))
    await fixture.rt.advance(1_000)
    assert.equal(((await waiting).body.snapshot as { value: unknown }).value, 'arrived')
    // Repeated later, the ask finds the first matching state in the history.
    const later = await fixture.ask(`${P}/ask?until=sent`, approve)
    assert.deepEqual(
      [later.body.duplicate, (later.body.snapshot as { seq: unknown }).seq],
      [true, (sent.body.snapshot as { seq: unknown }).seq],
    )
  })

  test('the same id is answered again and applied once; another payload conflicts', async () => {
    await using fixture = await HttpFixture.open()
    const add = (n: number, id: string) =>
      fixture.ask('/actors/strict/s/ask', { body: { type: 'ADD', n }, headers: { 'idempotency-key': id } })
    const first = await add(1, 'k')
    const second = await add(1, 'k')
    assert.deepEqual([first.body.duplicate, second.body.duplicate], [false, true])
    assert.deepEqual(second.body.snapshot, first.body.snapshot)
    const third = await add(2, 'k')
    assert.deepEqual([third.status, codeOf(third)], [409, 'IdConflict'])
    const odd = await fixture.ask('/actors/strict/s/ask?commandId=%C3%A4', { body: { type: 'ADD', n: 1 } })
    assert.equal(odd.body.id, 'ä')
  })

  test('an ask with `start` creates the actor', async () => {
    await using fixture = await HttpFixture.open()
    const body = { event: { type: 'WEIGH', grams: 7 }, start: { input: { to: 'Cy' } } }
    const { body: asked } = await fixture.ask(`${P}/ask`, { body })
    assert.equal((asked.snapshot as { context: { to: unknown } }).context.to, 'Cy')
  })

  test('lists and counts by filter, in pages, without children', async () => {
    await using fixture = await HttpFixture.open({ pageRowsMax: 4 })
    for (const key of ['a', 'b', 'c', 'd', 'e'])
      await fixture.ask(`/actors/parcel/${key}/start`, { body: { input: { to: key } } })
    await fixture.ask('/actors/strict/s/send', { body: { type: 'ADD', n: 1 } })
    await fixture.ask('/actors/parcel/e/terminate', { body: { reason: 'x' } })
    const ids = async (query: string) =>
      ((await fixture.ask(`/actors?${query}`)).body.actors as { id: string }[]).map(one => one.id)
    assert.deepEqual(await ids('type=parcel&limit=3'), ['parcel/a', 'parcel/b', 'parcel/c'])
    assert.deepEqual(await ids('type=parcel&limit=3&after=parcel/c'), ['parcel/d', 'parcel/e'])
    assert.deepEqual(await ids('status=stopped'), ['parcel/e'])
    assert.deepEqual(await ids('state=open.waiting&status=active&tag=waiting&limit=1'), ['parcel/a'])
    assert.deepEqual(await ids('version=1'), ['strict/s'])
    assert.equal((await fixture.ask('/actors/count')).body.count, 6)
    assert.equal((await fixture.ask('/actors/count?type=parcel&status=active')).body.count, 4)
    await fixture.rt.advance(5_000)
    assert.equal((await fixture.ask('/actors/count?idleMs=5000')).body.count, 6)
    assert.equal((await fixture.ask('/actors/count?idleMs=5001')).body.count, 0)
  })

  test('children are addressed through their root', async () => {
    await using fixture = await HttpFixture.open()
    await fixture.ask(`${P}/start`, { body: { input: { to: 'Ann' } } })
    await fixture.ask(`${P}/send`, { body: { type: 'PICK' } })
    const child = encodeURIComponent('item%2E1')
    const seen = await fixture.ask(`${P}?child=${child}`)
    assert.deepEqual((seen.body.actor as { context: unknown }).context, { picked: 1 })
    const asked = await fixture.ask(`${P}/ask?child=${child}`, { body: { type: 'PICK' } })
    assert.deepEqual((asked.body.snapshot as { context: unknown }).context, { picked: 2 })
    const entries = (await fixture.ask(`${P}/history?child=${child}`)).body.entries as { seq: number }[]
    assert.deepEqual(
      entries.map(one => one.seq),
      [1, 2, 3],
    )
    assert.equal((await fixture.ask(`${P}?child=nobody`)).status, 404)
  })

  test('history can be paged to its end', async () => {
    await using fixture = await HttpFixture.open({ readAheadEntriesMax: 3 })
    for (let n = 0; n < 10; n++) await fixture.ask('/actors/strict/s/send', { body: { type: 'ADD', n } })
    const seqs: number[] = []
    for (;;) {
      const { body } = await fixture.ask(`/actors/strict/s/history?limit=4&after=${seqs.at(-1) ?? 0}`)
      const page = body.entries as { seq: number; command: { kind: string } }[]
      if (page.length === 0) break
      assert.ok(page.length <= 4)
      seqs.push(...page.map(one => one.seq))
    }
    assert.deepEqual(
      seqs,
      Array.from({ length: 11 }, (_, n) => n + 1),
    )
  })

  test('runs selectors', async () => {
    await using fixture = await HttpFixture.open()
    await fixture.ask(`${P}/start`, { body: { input: { to: 'Ann' } } })
    assert.deepEqual((await fixture.ask(`${P}/select/by`)).body, { ok: true })
    await fixture.ask(`${P}/ask?until=sent`, { body: { type: 'APPROVE', by: 'eve' } })
    assert.deepEqual((await fixture.ask(`${P}/select/by`)).body, { ok: true, value: 'eve' })
  })

  test('describes its actor types and reports statistics', async () => {
    await using fixture = await HttpFixture.open()
    await fixture.ask('/actors/strict/s/send', { body: { type: 'ADD', n: 1 } })
    const { body } = await fixture.ask('/')
    assert.equal(body.mode, 'live')
    assert.match(String(body.perdure), /^\d+\.\d+\.\d+$/)
    assert.deepEqual(body.types, [
      {
        type: 'parcel',
        version: '2',
        previous: [],
        fingerprints: { 2: parcel[behavior].fingerprint },
        selectors: ['by', 'odd', 'fails'],
        kind: 'machine',
        states: ['open', 'open.waiting', 'charging', 'sent', 'arrived', '#waiting', '#settled'],
        events: { WEIGH: [], PICK: [], BREAK: [], APPROVE: ['open.waiting'] },
      },
      {
        type: 'strict',
        version: '1',
        previous: [],
        fingerprints: { 1: strict[behavior].fingerprint },
        selectors: [],
        kind: 'machine',
        states: ['on'],
        events: { ADD: ['on'] },
      },
    ])
    const stats = (await fixture.ask('/stats')).body
    assert.deepEqual(stats.actors, [{ type: 'strict', version: '1', status: 'active', count: 1 }])
    assert.equal(stats.position, 2)
    assert.equal((stats.live as { actorsInMemory: unknown }).actorsInMemory, 1)
  })

  test('keeps dead letters until someone retries or drops them', async () => {
    await using fixture = await HttpFixture.open()
    for (const n of [-1, -2]) await sendUnawaited(fixture.rt.engine, 'strict/s', { type: 'ADD', n })
    const letters = (await fixture.ask('/dead-letters')).body.deadLetters as Record<string, unknown>[]
    assert.deepEqual(
      letters.map(one => [one.address, one.kind, one.event]),
      [
        ['strict/s', 'message', 'ADD'],
        ['strict/s', 'message', 'ADD'],
      ],
    )
    const [first, second] = letters.map(one => String(one.id))
    const page = (await fixture.ask(`/dead-letters?after=${first}&limit=1`)).body.deadLetters as {
      id: string
    }[]
    assert.deepEqual(
      page.map(one => one.id),
      [second],
    )
    const one = await fixture.ask(`/dead-letters/${first}`)
    assert.equal((one.body.deadLetter as { id: unknown }).id, first)
    const retried = await fixture.ask(`/dead-letters/${first}/retry`, { method: 'POST' })
    assert.deepEqual([retried.status, codeOf(retried)], [422, 'StepFailed'])
    assert.equal((await fixture.ask(`/dead-letters/${first}`)).status, 404)
    const dropped = await fixture.ask(`/dead-letters/${second}/drop`, { body: { reason: 'old' } })
    assert.equal(dropped.status, 200)
    assert.equal((await fixture.ask(`/dead-letters/${second}/drop`, { method: 'POST' })).status, 404)
    assert.equal((await fixture.ask('/stats')).body.deadLetters, 1)
  })

  test('reports health and readiness; a stopping runtime is healthy but not ready', async () => {
    await using fixture = await HttpFixture.open()
    for (const [path, status] of [
      ['/healthz', 'healthy'],
      ['/readyz', 'ready'],
    ] as const) {
      const well = await fixture.ask(path)
      assert.deepEqual([well.status, well.body], [200, { ok: true, status }])
    }
    const stopped = fixture.rt.stop()
    assert.equal((await fixture.ask('/healthz')).status, 200)
    const leaving = await fixture.ask('/readyz')
    assert.deepEqual([leaving.status, codeOf(leaving)], [503, 'Unavailable'])
    await stopped
  })
})
