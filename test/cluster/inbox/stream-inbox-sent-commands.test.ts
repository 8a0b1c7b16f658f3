import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { encode } from '#actors/codec/codec.ts'
import type { Command } from '#actors/model/command.ts'
import { readSentCommands } from '#cluster/inbox/stream-inbox.ts'
import { anyPublicCommand } from '#test/support/commands.ts'
import { runs } from '#test/support/effort.ts'

const result: Command = {
  kind: 'result',
  commandId: 'r1',
  target: 'order/o-1',
  sender: 'customer/c-1',
  token: { actor: 'order/o-1', incarnation: 3, id: 'risk', epoch: 2, task: 0, attempt: 1 },
  outcome: { status: 'done', output: new Map([['a', undefined]]) },
}

suite('commands sent by another shard', () => {
  test('round-trip in order, whatever their kind', async () => {
    await fc.assert(
      fc.property(fc.array(anyPublicCommand(), { maxLength: 5 }), commands => {
        const sent = [...commands, result]
        assert.deepStrictEqual(readSentCommands(encode(sent)), { commands: sent })
      }),
      { numRuns: runs(250) },
    )
  })

  test('that are malformed are reported with what was found', async () => {
    assert.deepStrictEqual(readSentCommands(encode([])), { found: 'no list' })
    assert.deepStrictEqual(readSentCommands(encode([result, { kind: 'message' }])), {
      found: 'a list whose item 1 is not a command',
    })
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), bytes => assert.ok('found' in readSentCommands(bytes))),
      { numRuns: runs(5_000) },
    )
  })
})
