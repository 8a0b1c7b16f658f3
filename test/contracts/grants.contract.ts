/** What a caller with a grant can do and see, wherever its actor runs. */
import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import type { TestContext } from 'node:test'
import type { RuntimeOptions } from '#runtime/index.ts'
import { sha256 } from '#test/support/blob-actors.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { account, clientOn, SECRET, watched, webFixture } from '#test/support/web-fixture.ts'

const authorize: RuntimeOptions['authorize'] = (request, { key }) =>
  key !== 'other' && {
    caller: String((request as IncomingMessage).headers['x-user'] ?? 'ann'),
    selectors: ['view', 'times', 'broken'],
    events: ['ADD', 'RECEIPT', 'REFUSED', 'REJECTED', 'FAIL'],
  }
const ADD = { type: 'ADD', n: 1 } as const

export async function grantsContract(
  t: TestContext,
  isRemote: boolean,
  cluster?: { servers: string; name: string },
): Promise<void> {
  const { runtime, served, url, client, clientWith } = await webFixture(t, { authorize }, isRemote, cluster)
  const started = async (key: string, files: Blob[] = []) => {
    await runtime.actor(account, key).start(files)
    return client.actor('account', key)
  }

  await t.test('starts nothing, though the definition has `create`', async () => {
    await assert.rejects(client.actor('account', 'new').send(ADD), { code: 'NotFound' })
    assert.equal(await runtime.actor(account, 'new').getSnapshot(), undefined)
  })

  await t.test('starts nothing if the actor ends or is erased while its event is on the way', async () => {
    for (const [end, code, status] of [
      ['terminate', 'NotHandled', 'stopped'],
      ['erase', 'NotFound', undefined],
    ] as const) {
      await started(end)
      const inside = runtime.actor(account, end)
      const overtaken = clientOn(served, () => ({
        admit: async () => void (await (end === 'erase' ? inside.erase() : inside.terminate('closed'))),
      }))
      await assert.rejects(overtaken.actor('account', end).send(ADD), { code })
      assert.equal((await inside.getSnapshot())?.status, status)
    }
  })

  await t.test('has ids of its own, which it can repeat after the end', async () => {
    const own = await started('ids')
    const bob = clientWith({ headers: { 'x-user': 'bob' } }).actor('account', 'ids')
    const inside = runtime.actor(account, 'ids')
    const replies = []
    for (const handle of [own, bob, inside, own]) replies.push(await handle.call(ADD, { id: 'payment-1' }))
    assert.deepEqual(replies, [1, 2, 3, 1])
    assert.deepEqual(
      (await historyOf(inside)).flatMap(({ command }) => command.caller?.name ?? []),
      ['ann', 'bob'],
    )
    await own.send(ADD, { id: 'last' })
    await inside.terminate(SECRET)
    const { id, duplicate } = await own.send(ADD, { id: 'last' })
    assert.deepEqual([id, duplicate], ['last', true])
    await assert.rejects(own.send(ADD), { code: 'NotHandled', message: 'account/ids has ended' })
  })

  await t.test("gets its actor's own sequence as the position, also for a repeat", async () => {
    const own = await started('positions')
    const positions = []
    for (const id of ['a', 'b', 'a']) {
      await runtime.actor(account, 'busy').send(ADD)
      positions.push((await own.send(ADD, { id })).position)
    }
    await own.call(ADD, { id: 'c' })
    await own.send(ADD)
    const called = await fetch(`${url}/actors/account/positions/call?commandId=c`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ event: ADD }),
    })
    assert.deepEqual([...positions, Object(await called.json()).position], [2, 3, 2, 4])
  })

  await t.test('has a call applied once, though it signs in under another name meanwhile', async () => {
    await started('cart')
    const names = ['guest']
    const signingIn = clientWith({ headers: () => ({ 'x-user': names.shift() ?? 'ann' }) })
    assert.equal(await signingIn.actor('account', 'cart').call(ADD), 1)
  })

  await t.test('gets the code of an error, and its text only about its own event', async () => {
    await started('errors')
    const texts: string[] = []
    const own = clientWith({
      async fetch(...request) {
        const response = await fetch(...request)
        texts.push(await response.clone().text())
        return response
      },
    }).actor('account', 'errors')
    await assert.rejects(own.send({ ...ADD, n: 'one' as never }), {
      code: 'InvalidEvent',
      message: /n: .*number/,
    })
    await assert.rejects(own.send({ ...ADD, text: 'x'.repeat(600_000) } as never), /bytes, at most/)
    await assert.rejects(own.select('broken'), { code: 'StepFailed' })
    await assert.rejects(own.send({ type: 'REFUSED' }), { code: 'NotHandled' })
    await assert.rejects(own.call({ type: 'REJECTED' }, { id: 'r' }), {
      details: { rejected: true, commandId: 'r' },
    })
    await runtime.actor(account, 'errors').quarantine(SECRET)
    await assert.rejects(own.send(ADD), { code: 'Unavailable' })
    await runtime.actor(account, 'errors').release()
    await assert.rejects(own.call({ type: 'FAIL' }), { code: 'NotHandled' })
    assert.ok(!texts.join().includes(SECRET), texts.join('\n'))
  })

  await t.test('reads the blobs in its view and its replies, and no other', async () => {
    const own = await started(
      'blobs',
      ['invoice', 'receipt', SECRET].map(text => new Blob([text])),
    )
    const { file } = await own.select('view')
    assert.equal(await file?.text(), 'invoice')
    assert.equal(await ((await own.call({ type: 'RECEIPT' })) as Blob).text(), 'receipt')
    const hash = await sha256(Buffer.from(SECRET))
    for (const path of [`blobs/${hash}`, `actors/account/blobs/select/view?blob=${hash}`])
      assert.equal((await fetch(`${url}/${path}`)).status, 403)
    await assert.rejects(own.send({ ...ADD, file } as never), /not granted to send blobs/)
    await assert.rejects(own.select('times', file as never), /not granted to send blobs/)
  })

  await t.test('watches only its view, while its other watches fail by themselves', async t => {
    const [own, other] = [await started('live'), await started('other')]
    const times = watched(t, own, { select: 'times', argument: 3n })
    const broken = watched(t, own, { select: 'broken' })
    for (const refused of [
      watched(t, own),
      watched(t, own, { select: 'secret' }),
      watched(t, other, { select: 'view' }),
    ])
      assert.equal((await refused.reaches(() => true)).error?.details?.access, 'Forbidden')
    assert.equal((await broken.reaches(() => true)).error?.message, 'account/live: its code has failed')
    await own.send(ADD)
    await times.reaches(({ data }) => data === 3n)
  })

  await t.test('is not told of changes outside of its view', async () => {
    const own = await started('quiet')
    const body = JSON.stringify({ watches: [{ type: 'account', key: 'quiet', selector: 'view' }] })
    const response = await fetch(`${url}/actors/watch`, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json' },
    })
    let text = ''
    let hasSent = false
    for await (const chunk of response.body!) {
      text += Buffer.from(chunk)
      if (text.includes('"total":1')) break
      if (hasSent || !text.includes('"total":0')) continue
      hasSent = true
      for (const _ of [1, 2, 3]) await runtime.actor(account, 'quiet').send({ type: 'NOTE' })
      await own.send(ADD)
    }
    assert.equal(text.match(/^data:/gm)?.length, 2)
  })
}
