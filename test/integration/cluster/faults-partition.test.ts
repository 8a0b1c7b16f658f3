/** A member is partitioned from NATS: for less than its lease, then for longer than its lease and its ping timeout. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { NATS_PING_MS } from '#cluster/connection/connection-settings.ts'
import { between } from '#test/support/faults/link.ts'
import { TillFixture } from '#test/support/faults/till-fixture.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { stopwatch } from '#test/support/timeouts.ts'

const SHORT_MS = 1_000

test('a member partitioned from NATS loses nothing acknowledged, and serves again afterwards', async t => {
  const { url } = await serverFor(t)
  const link = await between(url)
  const fixture = await TillFixture.open(t, {
    servers: [[link.url], [url], [url]],
    clientServers: [url],
  })
  t.after(() => link.close())
  const [parted, ...others] = fixture.members

  const before = parted!.owned
  const earlier = parted!.losses.length
  const short = stopwatch()
  await link.partition()
  await delay(SHORT_MS)
  await link.heal()
  const shortMs = short()
  const servedShortMs = await fixture.served()
  // If the machine stalled meanwhile, the partition was not short.
  if (shortMs < 1.5 * SHORT_MS) {
    assert.deepEqual(parted!.owned, before)
    // A standby that is just being opened may time out, and is opened again.
    assert.deepEqual(
      parted!.losses.slice(earlier).filter(({ shard }) => before.includes(shard)),
      [],
    )
  }
  t.diagnostic(`parted for ${shortMs} ms: it keeps its shards, all served ${servedShortMs} ms after`)

  for (const partedMs of [2.4 * NATS_PING_MS]) {
    const elapsedMs = stopwatch()
    await link.partition()
    const [takenOverMs, servedMs] = await Promise.all([fixture.takenOver(others), fixture.served()])
    await delay(Math.max(0, partedMs - elapsedMs()))
    await link.heal()
    const settledMs = await fixture.settled()
    const servedAgainMs = await fixture.served()
    t.diagnostic(
      `parted for ${partedMs} ms: taken over after ${takenOverMs} ms, every till served after ${servedMs} ms; ` +
        `healed: it has a share after ${settledMs} ms, every till served within ${servedAgainMs} ms`,
    )
  }
  await fixture.checked()
})
