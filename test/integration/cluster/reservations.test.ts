/** The note by which a backup holds back purging. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { namesOf } from '../../../cluster/connection/names.js'
import { ClusterNotes, openBucket } from '../../../cluster/members/buckets.js'
import { Reservation } from '../../../cluster/members/reservations.js'
import { SystemClock } from '../../../runtime/util/system-clock.js'
import { connectionFor } from '../../support/cluster-log.js'
import { serverFor } from '../../support/nats/nats-fixture.js'

test('a reservation says why it could not be renewed, once it has expired', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  const names = namesOf()
  await openBucket(connection.nc, names.shardsBucket, 1)
  const clock = new SystemClock()
  let now = 1_000_000
  let renew = () => {}
  t.mock.method(clock, 'now', () => now)
  t.mock.method(clock, 'after', (_: number, callback: () => void) => {
    renew = callback
    return () => {}
  })
  const reservation = await Reservation.take('backup', new ClusterNotes(connection, names), clock)
  const warningAfter = async (ms: number) => {
    now += ms
    renew()
    await reservation.abandon()
    return reservation.warning
  }
  await connection.jsm.streams.update(`KV_${names.shardsBucket}`, { max_msg_size: 1 })
  assert.equal(await warningAfter(5_000), undefined)
  assert.match(String(await warningAfter(25_000)), /backup could not renew.*exceeds maximum/)
})
