/** Runs the recipe of "Keep a table of your own" on two members. */
import { test } from 'node:test'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { assertTableStaysTrue } from '#test/support/own-table.ts'

test('on two members, the table follows every change, and a sweep repairs an erasure and a restore', async t =>
  assertTableStaysTrue(t, (await serverFor(t)).url))
