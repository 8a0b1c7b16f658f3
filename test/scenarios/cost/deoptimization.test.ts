/** The encoder stays optimized when it meets an object whose hidden class V8 has replaced. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'

const program = `
import { encode } from '${import.meta.resolve('#actors/codec/codec.ts')}'
const objectOf = (key, number) => Object.assign({}, { [key]: 1 }, { number, nested: { z: 1 } })
for (let round = 0; round < 30; round++) {
  for (let n = 0; n < 20_000; n++) encode({ a: 1, b: 'x', c: { d: 2, e: [{ f: 1 }] } })
  // The fraction gives later objects of this shape another hidden class.
  const outdated = objectOf('k' + round, 1)
  objectOf('k' + round, 1.5)
  encode(outdated)
}`

test('the encoder is not deoptimized again for each object with an outdated hidden class', async () => {
  const flags = ['--predictable', '--trace-deopt', '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, flags, { maxBuffer: 2 ** 26 })
  const { length } = stdout.match(/bailout.*JSFunction #(object|value|root)/g) ?? []
  assert.ok(length < 10, `${length} deoptimizations`)
})
