/** `shardOf` computes the same shard for an address as the servers' partitioning does. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeliverPolicy } from '@nats-io/jetstream'
import * as fc from 'fast-check'
import { rootOf } from '#actors/model/address.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { prepareStreams } from '#cluster/streams/setup.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { anyAddress } from '#test/support/commands.ts'
import { isSoak } from '#test/support/effort.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'

const ADDRESSES = isSoak ? 6_000 : 1_500
const AT_ONCE = 500

for (const shards of [64, 7])
  test(`with ${shards} shards, the commands of an address arrive in its computed shard`, async t => {
    const { url } = await serverFor(t)
    const connection = await connectionFor(t, url)
    const { names } = await prepareStreams(connection, undefined, { shards })
    const seed = 4_711 + shards
    const samples = (await fc.sample(anyAddress, { numRuns: 2 * ADDRESSES, seed })).map(rootOf)
    const addresses = [...new Set(samples)].slice(0, ADDRESSES)
    assert.equal(addresses.length, ADDRESSES, `seed ${seed}: too few of them differ`)
    for (let from = 0; from < ADDRESSES; from += AT_ONCE) {
      const some = addresses.slice(from, from + AT_ONCE)
      await Promise.all(some.map(address => connection.js.publish(names.command(address))))
    }
    const { consumers } = connection.js
    const consumer = await consumers.get(names.commandsStream, { deliver_policy: DeliverPolicy.All })
    const used = new Set<number>()
    let read = 0
    for await (const { subject } of await consumer.fetch({ max_messages: ADDRESSES })) {
      const [, , shard, type, key] = subject.split('.')
      assert.equal(shardOf(`${type}/${key}`, shards), Number(shard), `seed ${seed}: ${subject}`)
      used.add(Number(shard))
      if (++read === ADDRESSES) break
    }
    assert.equal(read, ADDRESSES)
    assert.equal(used.size, shards)
  })
