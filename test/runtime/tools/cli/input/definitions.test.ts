import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { definitionsOf } from '#runtime/tools/cli/input/definitions.ts'

async function foundIn(exports: string): Promise<string[]> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'perdure-definitions-'))
  const path = join(folder.path, 'actors.mjs')
  writeFileSync(
    path,
    `import { defineStore } from '${import.meta.resolve('#runtime/index.ts')}'
    const store = (type, version, previous) => defineStore({ type, version, previous, store: { context: {}, on: {} } })
    ${exports}`,
  )
  return (await definitionsOf(path)).map(({ type, version }) => `${type}@${version}`)
}

test('a module may export its definitions in a list named actors', async () => {
  assert.deepEqual(await foundIn("export const actors = [store('a', '1'), store('b', '1')]"), ['a@1', 'b@1'])
  assert.deepEqual(await foundIn("export default { actors: [store('a', '1')] }"), ['a@1'])
  await assert.rejects(foundIn("export const others = [store('a', '1')]"), /exports no actor definitions/)
})

test('a definition that is exported by itself wins over the list, unless it is an older version', async () => {
  const named = "export const a = store('a', '1');"
  assert.deepEqual(await foundIn(`${named} export const actors = [store('a', '2'), store('b', '1')]`), [
    'a@1',
    'b@1',
  ])
  assert.deepEqual(await foundIn(`${named} export const actors = [store('a', '2', [a])]`), ['a@2'])
})
