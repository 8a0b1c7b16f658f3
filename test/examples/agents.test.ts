/** The example of `examples/agents`. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { indexManual } from '#examples/agents/manual-index.ts'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { refunds } from '#examples/agents/refunds.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

test('refunds: a large refund waits for approval', async () => {
  const find = callsTools(['findOrder', { id: 'o-1' }])
  const small = callsTools(['refund', { id: 'o-1', amount: 20 }])
  const large = callsTools(['refund', { id: 'o-1', amount: 80 }])
  await using server = await startModelServer([find, small, large, says('Refunded')])
  const refunded: number[] = []
  const shop = {
    find: async () => ({ total: 100 }),
    refund: async (_: string, amount: number) => `refunded ${refunded.push(amount)}`,
  }
  const definition = refunds(modelAt(server.url), shop)
  await using runtime = await createTestRuntime({ actors: [definition] })
  const actor = runtime.actor(definition, 'a')
  await actor.start({ prompt: 'My tea never came' })
  await actor.waitFor('#waiting')
  assert.deepEqual(refunded, [20])
  const [call] = (await actor.getSnapshot())!.context.waiting
  await actor.send({ type: 'TOOL_APPROVAL', toolCallId: call!.toolCallId, approved: true, by: 'ann' })
  await runtime.advance(0)
  assert.equal((await actor.output()).text, 'Refunded')
  assert.deepEqual(refunded, [20, 80])
})

test('retrieval finds all text of a folder, under its heading', t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  mkdirSync(join(path, 'old.md'))
  assert.throws(() => indexManual(path), /has no Markdown or text files/)
  const files = {
    'leave.md': 'Everyone has thirty days.\n# Requests\n```sh\n# a comment\nsubmit\n```\n',
    'old.md/NOTES.TXT': Buffer.from('Grüße', 'latin1'),
    'windows.md': '\uFEFF# Printers\r\nAsk HR.\r\n',
    'wide.md': Buffer.from('\uFEFF# Parking\r\nbicycles', 'utf16le'),
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text)
  const search = indexManual(path)
  assert.deepEqual(
    ['thirty', 'submit', 'Grüße', 'hr', 'bicycle'].map(word => search(word)[0]?.source),
    ['leave.md', 'leave.md: Requests', 'old.md/NOTES.TXT', 'windows.md: Printers', 'wide.md: Parking'],
  )
})
