/** The hook `authorize` is asked about an open stream again each minute. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { verbOf } from '#actors/contract/contract.ts'
import { createClient } from '#runtime/addons/web/client.ts'
import type { RuntimeOptions } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { note, requestFor, sampleInput, servedVerbs } from '#test/support/contract-requests.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { ended } from '#test/support/until.ts'

async function runtimeWith(authorize: RuntimeOptions['authorize']): Promise<VirtualTimeRuntime> {
  const runtime = new VirtualTimeRuntime({ actors: [note], logger: listeningLogger() })
  runtime.engine.access = { authorize }
  await runtime.actor(note, 'n').start()
  return runtime
}

const STREAMS = [
  ...servedVerbs.filter(name => verbOf(name).stream !== undefined).map(name => ({ name, options: {} })),
  { name: 'events' as const, options: { until: 'done' } },
]

const REFUSALS = {
  'a logout': () => undefined,
  'a grant in place of the role': () => ({ caller: 'ann' }),
  'a hook that fails': () => Promise.reject(Object.assign(new Error('no database'), { status: 503 })),
}

for (const [cause, refuse] of Object.entries(REFUSALS))
  test(`every stream lasts while it is allowed, and ends within a minute of ${cause}`, async () => {
    let isAllowed = true
    let asked = 0
    await using runtime = await runtimeWith(() => {
      asked++
      return isAllowed ? 'ann' : refuse()
    })
    let open = 0
    const bodies = []
    for (const { name, options } of STREAMS) {
      const input = { ...sampleInput(name, 'n', ''), ...options }
      const subject = 'address' in input ? { address: 'note/n' } : { type: 'note' }
      const response = await runtime.fetch(requestFor(name, { ...input, ...subject }))
      assert.equal(response.status, 200)
      open++
      bodies.push(response.text().finally(() => open--))
    }

    await runtime.advance('150s')
    assert.equal(open, STREAMS.length)
    isAllowed = false
    await runtime.advance('1m')
    await ended(Promise.all(bodies))
    const askedUntilEnd = asked
    await runtime.advance('5m')
    assert.equal(asked, askedUntilEnd)
  })

test('a client whose token has expired resumes its stream with the next token, until it has none', async () => {
  let token: string | undefined = 'first'
  await using runtime = await runtimeWith(request =>
    (request as Request).headers.get('x-token') === token ? 'ann' : undefined,
  )
  const client = createClient<[typeof note]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    headers: () => ({ 'x-token': token ?? 'expired' }),
    fetch: (url, init) => runtime.fetch(new Request(url, init)),
  })
  const changes = client.actor('note', 'n').changes({ afterSeq: 0 })[Symbol.asyncIterator]()
  assert.equal((await changes.next()).value.seq, 1)

  token = 'second'
  await runtime.advance('1m')
  await runtime.actor(note, 'n').send({ type: 'EDIT' })
  assert.equal((await changes.next()).value.seq, 2)

  token = undefined
  await runtime.advance('1m')
  await runtime.actor(note, 'n').send({ type: 'EDIT' })
  await assert.rejects(changes.next(), /the caller is unknown/)
})
