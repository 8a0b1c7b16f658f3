/** Runs the recipe of "Keep a table of your own" embedded. test/integration/cluster has it on two members. */
import { test } from 'node:test'
import { assertTableStaysTrue } from '#test/support/own-table.js'

test('the table follows a reset, a termination and an upgrade, and a sweep repairs an erasure and a restore', t =>
  assertTableStaysTrue(t))
