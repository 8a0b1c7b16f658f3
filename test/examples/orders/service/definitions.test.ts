/** `perdure verify --actors` finds only the definitions that a module exports by name, and not those in an array. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { actors } from '#examples/orders/service/definitions.js'
import { definitionsOf } from '#runtime/tools/cli/input/definitions.js'

async function findTypes(module: string): Promise<string[]> {
  const url = new URL(`../../../../examples/orders/service/${module}`, import.meta.url)
  return (await definitionsOf(fileURLToPath(url))).map(({ type }) => type).sort()
}

test('verify knows every actor type of the service, with and without a language model', async () => {
  const types = actors.map(({ type }) => type)
  assert.deepEqual(await findTypes('definitions.js'), types.toSorted())
  assert.deepEqual(await findTypes('review.js'), [...types, 'review'].sort())
})
