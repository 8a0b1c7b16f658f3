/** Problems, states, completion and lists by age are merged over shards, and a restore to other shards keeps them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { positionOf } from '#actors/contract/filled-page.ts'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import { connect } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { delivery, order, shop, shopActors } from '#test/support/failing-shop.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const KEYS = Array.from({ length: 12 }, (_, n) => `o-${n + 10}`)

test('the problems of all shards are grouped, restored and retried', async t => {
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: 4 }
  await runningMember(t, shopActors, { ...cluster, member: 'a' })
  const client = await connect({ authorize: () => true, ...cluster, actors: shopActors, limits: testLimits })
  const { path, remove } = temporaryDirectory()
  t.after(async () => {
    await client.close()
    await server.stop()
    remove()
  })
  const get = async (route: string) =>
    (await client.fetch(new Request(`http://localhost${route}`))).json() as Promise<Record<string, never>>
  for (const key of KEYS) {
    const handle = client.actor(order, key)
    await handle.start({ key, customer: 'ann' })
    await handle.send({ type: 'PAY' })
    await makeDeadLetter(client, `order/${key}`, { type: 'NOTE', text: key }, server.url)
    await client.actor(delivery, key).start(undefined)
  }
  const problems = await until(async () => {
    const found: ProblemView[] = (await get('/problems')).problems!
    return found.length === 3 && found.every(({ count }) => count === KEYS.length) ? found : undefined
  })
  assert.deepEqual(
    problems.map(({ kind }) => kind),
    ['deadLetter', 'failed', 'retrying'],
  )
  const letters: ProblemMember[] = []
  for (let after = ''; letters.length < KEYS.length; after = positionOf(letters.at(-1)!))
    letters.push(
      ...((await get(`/problems/${problems[0]!.id}/members?limit=5&after=${after}`)).members! as []),
    )
  assert.deepEqual(
    letters.map(({ address }) => address),
    KEYS.map(key => `order/${key}`),
  )
  assert.equal((await client.deadLetters.get(letters[7]!.letter!))?.address, letters[7]!.address)

  const listed = []
  for await (const one of client.list(order, { order: 'newest', newerThanMs: '1h' })) listed.push(one)
  assert.deepEqual(
    listed.map(({ key }) => key),
    KEYS.toReversed(),
  )
  assert.equal(await client.count(order, { prefix: 'o-2' }), 2)
  const [open] = (await get('/states/order')).states! as object[]
  const oldestAt = listed.at(-1)!.enteredAt
  assert.deepEqual(open, { state: 'open', count: 12, active: 12, retrying: 12, oldestAt })
  assert.deepEqual((await get('/suggestions/order?prefix=o-1&limit=3')).keys, KEYS.slice(0, 3))
  await until(async () => (await get('/suggestions/order')).isIndexed || undefined)

  await client.backup(join(path, 'backup'))
  const data = join(path, 'data')
  assert.equal((await perdure(undefined, 'restore', join(path, 'backup'), data)).code, 0)
  const printed = async (...args: string[]) =>
    (await perdure(data, ...args, '--json')).stdout
      .trim()
      .split('\n')
      .map(line => JSON.parse(line))
  const [atRest, started] = await Promise.all([printed('problems'), printed('list', 'order', '--newest')])
  const groups = (all: ProblemView[]) => all.map(({ example: _, ...group }) => group)
  assert.deepEqual(groups(atRest), groups(problems))
  assert.deepEqual(
    started.map(one => one.startedAt),
    listed.map(one => one.startedAt),
  )

  shop.isDown = false
  // The dead letters come first, since an order ends once its payment is retried.
  for (const { id } of problems) {
    const { stdout } = await perdure(undefined, 'problems', 'retry', id, '--nats', server.url)
    assert.equal(stdout, '12 matched, 12 applied, 0 failed\n')
  }
  await until(async () => ((await get('/problems')).problems! as []).length === 0 || undefined)
})
