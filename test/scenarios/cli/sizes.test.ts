/** Every command works on data of ordinary size. `npm run bench -- commands` runs them on ten times as much. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { type Measured, measureCommands } from '#test/support/sized/commands.ts'

/** These report the failures in the data by their exit code. */
const NEGATIVE = /^(doctor|dead retry)/
const WHOLE: Readonly<Record<string, RegExp>> = {
  'get cart/retrying': /sku-39/,
  'get cart/failed': /Überweisung 49/,
  'history chat/long | cat': /question 19/,
  'list | cat': /row\/r-299/,
  'dead list | cat': /^(.*\n){1001}/,
}

function hasExpectedCode({ label, code }: Measured): boolean {
  return code === 0 || (code === 1 && NEGATIVE.test(label)) || (code === 130 && label.startsWith('watch'))
}

test('no command fails on ordinary data, or costs many times as much as most do', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const all = new Map<string, Measured>()
  for await (const measured of measureCommands(path, 1, { isInProcess: !isSoak })) {
    all.set(measured.label, measured)
    await t.test(measured.label, () => assert.ok(hasExpectedCode(measured), measured.stderr))
  }
  const median = Array.from(all.values(), ({ cpuMs }) => cpuMs).sort((a, b) => a - b)[all.size >> 1]!
  const wrong = [...all.values()].flatMap(({ label, cpuMs }) =>
    cpuMs < 20 * median ? [] : `${label}: ${cpuMs} ms of CPU`,
  )
  assert.deepEqual(wrong, [], `the median is ${median} ms\n${wrong.join('\n')}`)
  for (const [label, pattern] of Object.entries(WHOLE)) assert.match(all.get(label)!.stdout, pattern, label)
})
