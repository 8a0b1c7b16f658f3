/** A service runs its TypeScript with Node's type stripping, and `verify` loads the same file through tsx. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

const BUNDLE = new URL('../../../bundle/', import.meta.url)
const PERDURE = JSON.stringify(new URL('index.js', BUNDLE))

const invoiceWith = (days: number) => `
import { workflow } from ${PERDURE}
export const invoice = workflow({
  type: 'invoice',
  version: '1',
  *run({ sleep }, total: number) {
    yield* sleep('1h')
    const dueDays: number = total >= 1_000 ? ${days} : 7
    return { dueDays: dueDays as number, note: undefined }
  },
})`

const SERVICE = `
import { createRuntime } from ${PERDURE}
import { invoice } from './invoice.mts'
const runtime = await createRuntime({ actors: [invoice], path: 'data' })
await runtime.actor(invoice, 'i').start(5)
await runtime.stop()`

const skip = !Object(process.features).typescript && 'this Node.js does not strip types'

test('verify names a version as edited only if it was', { skip }, t => {
  const cwd = mkdtempSync(join(tmpdir(), 'perdure-builds-'))
  t.after(() => rmSync(cwd, { recursive: true, force: true }))
  const node = (...args: string[]) => execFileSync(process.execPath, args, { cwd, encoding: 'utf8' })
  const editedWith = (days: number) => {
    writeFileSync(join(cwd, 'invoice.mts'), invoiceWith(days))
    const main = fileURLToPath(new URL('main.js', BUNDLE))
    return JSON.parse(node(main, 'verify', 'data', '--actors', 'invoice.mts', '--json')).edited
  }
  writeFileSync(join(cwd, 'invoice.mts'), invoiceWith(30))
  writeFileSync(join(cwd, 'service.mts'), SERVICE)
  node('service.mts')
  assert.deepEqual(editedWith(30), [])
  assert.deepEqual(editedWith(14), ['invoice@1'])
})
