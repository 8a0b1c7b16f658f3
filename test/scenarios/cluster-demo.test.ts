/** `perdure demo --cluster` from the outside. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { serverFor } from '#test/support/nats/nats-fixture.ts'

const main = fileURLToPath(new URL('../../dist/bundle/main.js', import.meta.url))

test('the demo shows which member had which shards, and who took those of the killed one', async t => {
  const { url } = await serverFor(t)
  const flags = ['--cluster', '2', '--orders', '20', '--nats', url]
  const { stdout } = await promisify(execFile)(process.execPath, [main, 'demo', ...flags])
  const shards = (words: string) =>
    new RegExp(`${words} ([\\d, ]+)`).exec(stdout)?.[1]?.split(', ') ?? assert.fail(stdout)
  assert.equal(new Set([...shards('member-0 had'), ...shards('member-1 had')]).size, 16)
  assert.deepEqual(shards('member-1 took'), shards('member-0 was killed with'))
})
