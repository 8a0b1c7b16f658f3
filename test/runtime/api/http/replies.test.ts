import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { toReplyJson } from '#actors/codec/codec.ts'
import { HttpFixture } from '#test/support/http-fixture.ts'

const P = '/actors/parcel/p-1'

suite('bodies', () => {
  test('have the same content in JSON and msgpack, on every route', async () => {
    await using fixture = await HttpFixture.open()
    await fixture.ask(`${P}/start`, { body: { input: { to: 'Ann' } } })
    await fixture.ask(`${P}/ask`, { body: { type: 'WEIGH', grams: 5 }, headers: { 'idempotency-key': 'k' } })
    await fixture.ask('/actors/strict/s/send', { body: { type: 'ADD', n: -1 } })
    const again = { body: { type: 'WEIGH', grams: 5 }, headers: { 'idempotency-key': 'k' } }
    const requests: [string, Parameters<HttpFixture['ask']>[1]][] = [
      ['/', {}],
      [P, {}],
      [`${P}?atSeq=1`, {}],
      [`${P}/history`, {}],
      [`${P}/select/by`, {}],
      [`${P}/ask`, again],
      [`${P}/send`, again],
      ['/actors', {}],
      ['/actors/count', {}],
      ['/dead-letters', {}],
      ['/nowhere', {}],
      [`${P}/select/nope`, {}],
    ]
    for (const [path, asking] of requests) {
      const text = await fixture.ask(path, asking)
      const packed = await fixture.ask(path, { ...asking, packed: true })
      assert.equal(packed.headers.get('content-type'), 'application/msgpack', path)
      assert.equal(packed.status, text.status, path)
      assert.deepEqual(JSON.parse(toReplyJson(packed.body), withoutState), text.body, path)
    }
  })

  test('in msgpack preserve values that JSON cannot represent', async () => {
    await using fixture = await HttpFixture.open()
    const input = { to: 'Ann', rich: { when: new Date(7), big: 9n, missing: undefined, set: new Set([1]) } }
    await fixture.ask(`${P}/start`, { body: { input }, packed: true })
    const { body } = await fixture.ask(`${P}/history`, { packed: true })
    const [entry] = body.entries as { command: { input: unknown } }[]
    assert.deepEqual(entry!.command.input, input)
    const seen = await fixture.ask(P, { packed: true })
    const { context, state } = seen.body.actor as { context: { rich: unknown }; state: unknown }
    assert.deepEqual(context.rich, {
      at: new Date(0),
      many: new Map([['a', 1n]]),
      bytes: new Uint8Array([1, 2]),
    })
    assert.ok(state instanceof Uint8Array)
  })
})

function withoutState(this: unknown, key: string, value: unknown): unknown {
  return key === 'state' ? undefined : value
}
