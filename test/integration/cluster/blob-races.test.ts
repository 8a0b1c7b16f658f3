/** A sender finds a blob in the object store. Before its command arrives, the blob's last holder expires, and the store is swept. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { BlobBucket } from '#cluster/blobs/blob-bucket.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { activity, connect, createWorker, defineWorkflow } from '#runtime/index.ts'
import { gone, shelf, shelfWith } from '#test/support/blob-actors.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const LIMITS = { retentionSweepMs: 10, blobSweepMs: 50 }
const brief = shelfWith({ type: 'brief', retainMs: 1 })

function orderWith(run: () => Promise<Blob>, options: { queue?: string } = {}) {
  const print = activity(run, { ...options, attemptMs: '1h', retry: { attempts: 1 } })
  return defineWorkflow({
    type: 'order',
    version: '1',
    actors: { print },
    *run({ print }) {
      return yield* print()
    },
  })
}

/** Stores the blob `terms`, and delays the next sender that finds it. Returns a check of what has arrived. */
async function race(t: TestContext, member: ClusterMember) {
  const old = member.actor(brief, 'old')
  await old.start({ item: new Blob(['terms']) })
  const other = (await old.ask({ type: 'PUT', item: new Blob(['other']) })).snapshot.context.item!
  const storedBy = Date.now() + 1
  await until(() => Date.now() > storedBy || undefined)
  const { prototype } = BlobBucket
  const { touch, untouchedSince } = prototype
  // As if both were stored before `blobUnusedMs`.
  t.mock.method(prototype, 'untouchedSince', function (this: BlobBucket) {
    return untouchedSince.call(this, storedBy)
  })
  const writes = t.mock.method(prototype, 'write').mock
  const touches = t.mock.method(prototype, 'touch').mock
  touches.mockImplementationOnce(async function (this: BlobBucket, hash) {
    const size = await touch.call(this, hash)
    await old.send({ type: 'END' })
    await gone(other)
    return size
  })
  return async (arrived: Blob | undefined) => {
    assert.deepEqual([await arrived?.text(), writes.callCount()], ['terms', 0])
    await assert.rejects(other.text(), { code: 'NotFound' })
  }
}

test("a client's command keeps its blob", async t => {
  const fixture = await RepairFixture.open(t, [brief, shelf])
  const assertKept = await race(t, await fixture.start('a', {}, LIMITS))
  await using client = await connect({ actors: [shelf], servers: fixture.server.url, limits: testLimits })
  const { snapshot } = await client.actor(shelf, 'new').start({ item: new Blob(['terms']) })
  await assertKept(snapshot.context.item)
})

test("a worker's result keeps its blob", async t => {
  const print = activity(async () => new Blob(['terms']), { queue: 'files' })
  const order = orderWith(async () => assert.fail('only the worker runs it'), { queue: 'files' })
  const fixture = await RepairFixture.open(t, [brief, order])
  const member = await fixture.start('a', {}, LIMITS)
  const assertKept = await race(t, member)
  await using _ = await createWorker({ servers: fixture.server.url, queue: 'files', activities: { print } })
  await member.actor(order, 'o').start()
  await assertKept(await member.actor(order, 'o').output())
})

test('the result of an activity whose shard has moved keeps its blob', async t => {
  let end: ((result: Blob) => void) | undefined
  const order = orderWith(
    () =>
      new Promise(resolve => {
        end = resolve
      }),
  )
  const fixture = await RepairFixture.open(t, [brief, order])
  const a = await fixture.start('a', {}, LIMITS)
  await a.actor(order, 'o').start()
  const endWith = await until(() => end)
  const b = await fixture.start('b', {}, LIMITS)
  const stopped = a.stop({ graceMs: TIMEOUT_MS })
  await until(() => b.owned.length || undefined)
  const assertKept = await race(t, b)
  endWith(new Blob(['terms']))
  await assertKept(await b.actor(order, 'o').output())
  await stopped
})
