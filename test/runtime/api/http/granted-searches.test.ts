/** A customer pages through and counts her own claims, and learns nothing of the others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { createClient } from '#runtime/addons/web/client.ts'
import { searchGranted } from '#runtime/api/http/granted-searches.ts'
import { defineMachine, type Grant, type Permission } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { claim } from '#test/support/claims.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

const FORBIDDEN = { message: /not granted|granted only|lacks|redacted|invalid grant|grants differ/ }
const grantOf = (caller: string): Grant => ({
  caller,
  where: { customer: caller },
  selectors: ['owner', 'times', 'broken'],
  shows: ['state', 'attributes.amount'],
})

test('a grant with conditions', async t => {
  let decide: (name: string, permission: Permission) => Grant | string | boolean = grantOf
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({
    actors: [claim],
    path,
    logger: { warn() {}, error() {} },
    redact: ['customer'],
    authorize: (request, permission) => decide((request as Request).headers.get('user')!, permission),
  })
  t.after(() => runtime.stop().finally(remove))
  const clientOf = (user: string) =>
    createClient<{ claim: typeof claim }>({
      url: 'http://localhost',
      headers: { user },
      fetch: (url, init) => runtime.fetch(new Request(url, init)),
    })
  const [ann, bob] = [clientOf('ann'), clientOf('bob')]
  for (const [amount, key] of ['a1', 'b1', 'a2', 'b2', 'b3'].entries())
    await runtime.actor(claim, key).start({ customer: key < 'b' ? 'ann' : 'bob', amount, score: 99 })
  await runtime.actor(claim, 'b3').send({ type: 'PAY' })

  await t.test('shows only her rows, with only what it names', async () => {
    const { rows, cursor } = await ann.page('claim', { select: 'owner' })
    assert.deepEqual(
      rows.map(row => [row.key, row.selected, row.attributes]),
      [
        ['a1', 'ann', { amount: 0 }],
        ['a2', 'ann', { amount: 2 }],
      ],
    )
    assert.deepEqual(
      Object.keys(rows[0]!).sort(),
      'attributes enteredAt id key selected startedAt value'.split(' '),
    )
    assert.equal(cursor, undefined)
  })

  await t.test('counts only her actors', async () => {
    assert.equal(await ann.count('claim'), 2)
    assert.equal(await ann.count('claim', { prefix: 'b' }), 0)
    assert.deepEqual(
      (await ann.count('claim', { groupBy: 'state' })).map(({ value }) => value),
      ['review', 'review.first'],
    )
    assert.deepEqual(
      (await ann.count('claim', { groupBy: 'attributes.amount' })).map(({ value }) => value),
      [0, 2],
    )
  })

  await t.test("gives a cursor that tells nothing of others, and refuses another caller's", async () => {
    const query = { orderBy: 'amount', limit: 1 } as const
    const { cursor } = await ann.page('claim', query)
    await assert.rejects(bob.page('claim', { ...query, cursor }), /another query/)
    const [hash, at, position] = JSON.parse(Buffer.from(cursor!, 'base64url').toString())
    assert.equal(position, 'claim/a1,0')
    const edited = Buffer.from(JSON.stringify([hash, at, 'claim/b,1'])).toString('base64url')
    const page = await ann.page('claim', { ...query, cursor: edited })
    assert.deepEqual([page.rows.map(({ key }) => key), page.cursor], [['a2'], undefined])
  })

  await t.test('allows no search by what it hides, and nothing but pages and counts', async () => {
    const searches = [
      { where: { customer: 'bob' } },
      { where: { score: 99 } },
      { orderBy: 'score' },
      { status: 'done' },
      { idleMs: 1 },
    ] as const
    for (const query of searches) await assert.rejects(ann.page('claim', query), FORBIDDEN)
    await assert.rejects(ann.count('claim', { groupBy: 'attributes.score' }), FORBIDDEN)
    await assert.rejects(ann.actor('claim', 'b1').select('owner'), FORBIDDEN)
    for (const route of ['actors?type=claim', 'actors/count', 'states/claim', 'suggestions/claim'])
      assert.equal(
        (await runtime.fetch(new Request(`http://localhost/${route}`, { headers: { user: 'ann' } }))).status,
        403,
        route,
      )
    await assert.rejects(ann.page('claim', { select: 'broken' }), { message: 'claim: its code has failed' })
  })

  await t.test('suggests no state or tag that it hides', async () => {
    await assert.rejects(ann.count('claim', { state: 'revew' as string }), /did you mean 'review'/)
    await assert.rejects(runtime.count(claim, { state: 'open' as string }), /did you mean '#open'/)
    await assert.rejects(ann.count('claim', { state: 'open' as string }), { message: /or tag 'open'$/ })
    decide = name => ({ ...grantOf(name), shows: ['tag'] })
    await assert.rejects(ann.page('claim', { tag: 'opn' }), /did you mean '#open'/)
    await assert.rejects(ann.page('claim', { tag: 'review' }), { message: /or tag '#review'$/ })
  })

  await t.test('decides the selectors and their argument, and must have each value', async () => {
    decide = name => ({ ...grantOf(name), selectors: ['times'], argument: 3n })
    assert.equal((await ann.page('claim', { select: 'times', argument: 100n })).rows[1]!.selected, 6n)
    await assert.rejects(ann.page('claim', { select: 'owner' }), FORBIDDEN)
    decide = name => ({ ...grantOf(name), where: { customer: undefined as never } })
    await assert.rejects(ann.page('claim'), FORBIDDEN)
  })

  await t.test(
    "a page needs the permissions 'list' and 'select', and the narrower answer holds",
    async () => {
      decide = (name, { verb }) => (verb === 'select' ? grantOf(name) : name)
      assert.equal((await ann.page('claim', { select: 'owner' })).rows.length, 2)
      decide = (_, { verb }) => verb !== 'select' && verb !== 'count'
      assert.equal((await ann.page('claim')).rows.length, 5)
      await assert.rejects(ann.page('claim', { select: 'owner' }), FORBIDDEN)
      await assert.rejects(ann.count('claim', { groupBy: 'state' }), FORBIDDEN)
      decide = (_, { verb }) => verb !== 'list'
      await assert.rejects(ann.page('claim'), FORBIDDEN)
      await assert.rejects(ann.count('claim', { groupBy: 'attributes.customer' }), /redacted/)
    },
  )
})

test("a refusal does not tell whether another customer's actor is in a former state", async () => {
  const doorWith = (state: string) =>
    defineMachine({
      machine: createMachine({ id: 'door', initial: state, states: { [state]: {} } }),
      version: state,
      attributes: () => ({ customer: 'bob' }),
    })
  const [first, second] = [doorWith('ajar'), doorWith('shut')]
  await using runtime = await createTestRuntime({ actors: [first], logger: { warn() {}, error() {} } })
  await runtime.actor(first, 'b').start()
  await runtime.actor(first, 'b').terminate('a test')
  await runtime.deploy({ actors: [second] })
  const countOf = (name: string) =>
    searchGranted((runtime as VirtualTimeRuntime).engine.api, grantOf(name), 'count', {
      type: 'door',
      state: 'ajar',
    })
  assert.deepEqual(await countOf('bob'), { count: 1 })
  await assert.rejects(countOf('ann'), /no state or tag 'ajar'/)
})
