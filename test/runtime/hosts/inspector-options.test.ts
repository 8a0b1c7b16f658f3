import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { orderWith } from '#test/support/edited-code.ts'

test("XState's observer, or anything else without actors, is refused as 'inspect' with what it takes", async () => {
  const start = (inspect: unknown) => createRuntime({ actors: [orderWith()], inspect: inspect as never })
  for (const observer of [{ next() {} }, () => {}])
    await assert.rejects(start(observer), {
      name: 'SetupError',
      message: /such as \{ actors: .*found an observer/,
    })
  for (const other of [true, {}, { actors: 'order/o-1' }])
    await assert.rejects(start(other), { name: 'SetupError', message: /inspect.actors: expected a list/ })
})
