import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countProgress } from '#runtime/tools/cli/output/progress.js'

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
