import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OptionNames } from '#actors/options/option-names.ts'
import { nearMiss } from '#actors/util/similar-names.ts'

const retry = new OptionNames<{ attempts?: number }>('retry', { attempts: true })
const names = new OptionNames<{ id?: string; timeoutMs?: number; retry?: object }>('call', {
  id: true,
  timeoutMs: true,
  retry,
})

function logged() {
  const lines: string[] = []
  return { lines, warn: (_fields: object, message: string) => void lines.push(message) }
}

test('a near miss differs in case, separators, number, unit or by a typing error', () => {
  const known = [
    'id',
    'at',
    'tag',
    'cluster',
    'timeoutMs',
    'schemas',
    'retry',
    'retrying',
    'start',
    'concurrency',
  ]
  const meant = {
    ID: 'id',
    tags: 'tag',
    clustr: 'cluster',
    clsuter: 'cluster',
    timeout: 'timeoutMs',
    timout: 'timeoutMs',
    timeout_ms: 'timeoutMs',
    timeoutSeconds: 'timeoutMs',
    schema: 'schemas',
    retries: 'retry',
    retryng: 'retrying',
    concurancy: 'concurrency',
  }
  for (const [asked, name] of Object.entries(meant)) assert.equal(nearMiss(asked, known), name, asked)
  for (const other of [
    '_',
    't',
    'ts',
    'v',
    'cb',
    'state',
    'access_token',
    'description',
    'owner',
    'constructor',
  ])
    assert.equal(nearMiss(other, known), undefined, other)
})

test("a peer's name is refused with the option that the function has for it, also a nested one", () => {
  assert.equal(names.problem({ jobId: 'a' })?.message, "call has no option 'jobId': did you mean 'id'?")
  assert.equal(names.problem({ maxAttempts: 1 })?.details.meant, 'retry.attempts')
  assert.equal(names.problem({ retry: { maximumAttempts: 1 } })?.details.meant, 'attempts')
  assert.equal(names.problem({ taskQueue: 'a' }, logged()), undefined)
})

test('another name is warned of once, and does not hide a near miss after it', () => {
  const logger = logged()
  for (let call = 0; call < 3; call++) assert.equal(names.problem({ owner: 1, id: 'a' }, logger), undefined)
  assert.deepEqual(logger.lines, [
    "call has no option 'owner', so it is ignored: expected one of id, timeoutMs, retry",
  ])
  assert.equal(names.problem({ owner: 1, timeout: 1 }, logger)?.details.meant, 'timeoutMs')
})

test('names that come from data fill neither the log nor the memory', () => {
  const logger = logged()
  for (let call = 0; call < 2_000; call++) names.problem({ [`field${call}${'x'.repeat(1_000)}`]: 1 }, logger)
  assert.equal(logger.lines.length, 256)
  assert.ok(logger.lines.every(line => line.length < 300))
  assert.match(logger.lines.at(-1)!, /further unknown options are ignored without a warning/)
  assert.equal(names.problem({ timeout: 1 }, logger)?.details.meant, 'timeoutMs')
})

test('a value in place of the options is refused', () => {
  for (const value of [5_000, 'id-1', ['a'], new AbortController().signal])
    assert.match(
      names.problem(value)!.message,
      /^call expects its options as an object \{ id, timeoutMs, retry \}/,
    )
})
