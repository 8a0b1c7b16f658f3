/** An embedded program does not load the NATS client, or other large modules that it does not use. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

test('an embedded program and its local client load no NATS module', async () => {
  const program = fileURLToPath(new URL('../support/loaded-scripts.ts', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [program])
  const [embedded, cluster] = stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line) as { all: number; found: string[] })
  assert.ok(embedded!.all > 100, 'the scripts of the runtime are seen')
  assert.deepEqual(embedded!.found, [])
  assert.ok(
    cluster!.found.some(url => url.includes('@nats-io/transport-node')),
    'those of NATS would be seen',
  )
})

test("importing the package does not load Node's fetch", async () => {
  const program = `const hasFetch = () => process.moduleLoadList.some(name => name.includes('undici'))
    await import('${new URL('../../dist/bundle/index.js', import.meta.url)}')
    console.log(JSON.stringify([hasFetch(), new Headers() && hasFetch()]))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
  assert.equal(stdout, '[false,true]\n')
})
