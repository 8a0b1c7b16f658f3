/** Lists the built-ins that Perdure replaces. Stored runs replay by them, so none may go; they affect the whole process, so none may be added. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'

const AT_IMPORT = [
  'Error.Symbol(Symbol.hasInstance)',
  'Intl.DateTimeFormat.prototype.format',
  'Intl.DateTimeFormat.prototype.formatToParts',
  'Performance.prototype.timeOrigin',
  'Temporal.Now.instant',
  'Temporal.Now.plainDateISO',
  'Temporal.Now.plainDateTimeISO',
  'Temporal.Now.plainTimeISO',
  'Temporal.Now.zonedDateTimeISO',
  'node:crypto.randomBytes',
  'node:crypto.randomFillSync',
  'node:crypto.randomInt',
  'node:crypto.randomUUID',
  'node:crypto.randomUUIDv7',
  'process.hrtime',
  'process.hrtime.bigint',
]

const IN_A_STEP = [
  'Crypto.prototype.getRandomValues',
  'Crypto.prototype.randomUUID',
  'Date.prototype.constructor',
  'Generator.Symbol(Symbol.iterator)',
  'Map.prototype.get',
  'Map.prototype.has',
  'Math.random',
  'Performance.prototype.now',
  'Set.prototype.has',
  'globalThis.Date',
]

const urlOf = (path: string): string => JSON.stringify(new URL(`../../../runtime/${path}`, import.meta.url))

/** Runs in a new process, to see the built-ins before the import. It compares every function that can be reached from the roots. */
const PROGRAM = `
const owners = new Map([[globalThis, 'globalThis']])
const add = (value, name) => Object(value) === value && !owners.has(value) && owners.set(value, name)
for (const name of Object.getOwnPropertyNames(globalThis))
  if (/^([A-Z]|(process|crypto|performance|console)$)/.test(name)) add(globalThis[name], name)
for (const name of ['async_hooks', 'crypto', 'events', 'fs', 'http', 'net', 'os', 'perf_hooks', 'timers', 'util'])
  add((await import('node:' + name)).default, 'node:' + name)
add(Object.getPrototypeOf(function* () {}).prototype, 'Generator')
add(Object.getPrototypeOf(async function* () {}).prototype, 'AsyncGenerator')
const keysOf = owner => Reflect.ownKeys(owner).filter(key => !String(key).startsWith('_'))
for (const [owner, name] of owners)
  for (const key of keysOf(owner)) {
    // Node replaces a lazy getter at its first use.
    if (owner === globalThis || name.startsWith('node:') && !name.includes('.')) try { owner[key] } catch {}
    if (typeof key === 'string') add(Object.getOwnPropertyDescriptor(owner, key).value, name + '.' + key)
  }

function functions() {
  const found = {}
  for (const [owner, name] of owners)
    for (const key of keysOf(owner)) {
      const { value, get = value } = Object.getOwnPropertyDescriptor(owner, key)
      if (typeof get === 'function') found[name + '.' + String(key)] = get
    }
  // Generators inherit this one. The import copies it to their prototype, unchanged.
  found['Generator.Symbol(Symbol.iterator)'] = (function* () {})()[Symbol.iterator]
  return found
}
const changed = (from, to) => Object.keys({ ...from, ...to }).filter(name => from[name] !== to[name]).sort()

const original = functions()
const { defineWorkflow } = await import(${urlOf('index.ts')})
const { createTestRuntime } = await import(${urlOf('tools/testing/index.ts')})
const imported = functions()
let stepping
const probe = defineWorkflow({ type: 'probe', version: '1', *run() { stepping ??= functions() } })
const runtime = await createTestRuntime({ actors: [probe] })
await runtime.actor(probe, 'p').start()
await runtime.stop()
console.log(JSON.stringify({
  atImport: changed(original, imported),
  inStep: changed(imported, stepping),
  afterwards: changed(imported, functions()),
}))`

test('the import and a step replace only the listed built-ins, and a step restores its own', () => {
  const output = execFileSync(process.execPath, ['--no-warnings', '--input-type=module'], { input: PROGRAM })
  assert.deepEqual(JSON.parse(String(output)), { atImport: AT_IMPORT, inStep: IN_A_STEP, afterwards: [] })
})
