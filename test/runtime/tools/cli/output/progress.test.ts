import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countProgress, withProgress } from '#runtime/tools/cli/output/progress.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

for (const isTerminal of [true, false])
  test(`a silent step is ${isTerminal ? 'repeated on a terminal' : 'not repeated in a log'}`, async t => {
    const { isTTY } = process.stderr
    t.after(() => Object.assign(process.stderr, { isTTY }))
    process.stderr.isTTY = isTerminal
    const clock = new VirtualClock(0)
    const write = t.mock.method(process.stderr, 'write', () => true).mock
    await withProgress({ clock }, async onProgress => {
      onProgress('copying shards', 0, 1)
      while (clock.ring(7_000)) await new Promise(setImmediate)
      onProgress('copying shards', 1, 1)
    })
    write.restore()
    assert.deepEqual(
      write.calls.map(call => call.arguments[0]),
      [
        ...(isTerminal ? ['perdure: copying shards: 0 of 1 (5 s)\n'] : []),
        'perdure: copying shards: 1 of 1\n',
      ],
    )
  })

test('progress is shown only now and then', t => {
  let elapsed = 0
  const write = t.mock.method(process.stderr, 'write', () => true).mock
  const count = countProgress('verifying actors', 2_000, { elapsed: () => elapsed })
  for (let n = 1; n <= 2_500; n++) {
    if (n % 1_200 === 0) elapsed += 10_000
    count()
  }
  write.restore()
  assert.deepEqual(
    write.calls.map(call => call.arguments[0]),
    ['perdure: verifying actors: 1,200 of 2,000\n', 'perdure: verifying actors: 2,400 of 2,400\n'],
  )
})
