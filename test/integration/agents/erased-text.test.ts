/** An erasure leaves no text of a chat in memory. The chats run in a process of their own, whose heap is searched. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChildProgram } from '#test/support/child-program.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

test('the text that a user has read leaves the heap when the chat is erased', async t => {
  const directory = temporaryDirectory()
  t.after(directory.remove)
  const child = new ChildProgram(new URL('./erased-text-chat.ts', import.meta.url), [directory.path])
  try {
    assert.deepEqual(JSON.parse(await child.ready()), {
      before: ['streaming', 'between attempts', 'stopped between attempts', 'failed', 'prepared'],
      after: [],
    })
  } finally {
    await child.end('SIGKILL')
  }
})
