/** The gaps between versions in `verify` and `doctor`, and `list --complete`. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { createRuntime } from '#runtime/index.ts'
import { perdure } from './in-process.ts'

const moduleWith = (options: string) => `
  import { defineWorkflow } from '${new URL('../../../dist/bundle/index.js', import.meta.url)}'
  const shared = { type: 'invoice', *run() {} }
  const v1 = defineWorkflow({ ...shared, version: '1' })
  export const invoice = defineWorkflow({ ...shared, ${options} })`

test('verify and doctor name each gap in one line, and exit with 0', async t => {
  const root = mkdtempSync(join(tmpdir(), 'perdure-cli-gaps-'))
  t.after(() => rmSync(root, { recursive: true, maxRetries: 20 }))
  const path = join(root, 'data')
  const write = (name: string, options: string) => {
    writeFileSync(join(root, name), moduleWith(options))
    return join(root, name)
  }
  const load = async (module: string) => (await import(pathToFileURL(module).href)).invoice
  {
    const invoice = await load(write('first.mjs', "version: '1'"))
    await using runtime = await createRuntime({ actors: [invoice], path })
    for (const key of 'abc') await runtime.actor(invoice, key).start(undefined, { until: 'done' })
  }
  const removed = write('removed.mjs', "version: '2', selectors: { view: () => 1 }")
  const gap =
    "invoice@1 is not under 'previous', so the newest 'selectors' read its ended actors, whose fields may be different (3 actors)"
  const verified = await perdure(undefined, 'verify', path, '--actors', removed, '--waiting')
  assert.deepEqual(
    [verified.code, verified.stdout],
    [0, `note: ${gap}\n0 active actors: 0 cannot continue\n`],
  )
  const offline = await perdure(undefined, 'doctor', '--path', path, '--actors', removed)
  assert.deepEqual([offline.code, offline.stdout.split(gap).length - 1], [0, 1])

  const invoice = await load(write('both.mjs', "version: '2', previous: [v1], attributes: () => ({ a: 1 })"))
  await using _ = await createRuntime({ actors: [invoice], path, logger: { warn() {}, error() {} } })
  const live = await perdure(undefined, 'doctor', '--path', path)
  assert.match(live.stdout, /^note +version gaps +invoice@1 lacks the 'attributes' .* \(3 actors\)$/m)
  assert.equal(live.code, 0)
  const listed = await perdure(path, 'list', 'invoice', '--where', 'a=1', '--complete')
  assert.match(listed.stderr, /no actor of version '1' has the attribute 'a'/)
  assert.notEqual(listed.code, 0)
  assert.match((await perdure(path, 'list', '--complete')).stderr, /--complete needs a type/)
})
