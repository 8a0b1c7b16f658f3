import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { limits } from '#actors/limits/limits.ts'
import { addressOf, rootOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import { namesOf, shardOf } from '#cluster/connection/names.ts'
import {
  commandGroupAddress,
  commandGroupSubject,
  commandMessage,
  groupedCommand,
  itemBytes,
  packCommands,
  unpackCommands,
} from '#cluster/wire/command-message.ts'
import { readCommand } from '#cluster/wire/read-command.ts'
import { anyPublicCommand } from '#test/support/commands.ts'
import { runs } from '#test/support/effort.ts'

const names = namesOf()
const deps = { name: 'perdure', identity: 'stream-1', limits }
const replyTo = 'perdure.r.client.+1-1'

function itemOf(command: Command) {
  return groupedCommand(rootOf(command.target), commandMessage(command, names, { replyTo }))
}

suite('a group of commands', () => {
  test('round-trips its commands, each with its reply subject', async () => {
    await fc.assert(
      fc.property(fc.array(anyPublicCommand(), { minLength: 1, maxLength: 5 }), commands => {
        const items = commands.map(itemOf)
        const bytes = packCommands(items)
        assert.equal(
          bytes.length,
          items.reduce((sum, item) => sum + itemBytes(item), 0),
        )
        const read = unpackCommands(bytes)?.map(({ key, fields, body }, item) =>
          readCommand(
            {
              subject: `perdure.shard.7.${commands[item]!.target.split('/')[0]}.${key}`,
              sequence: 12,
              item,
              fields,
              body,
            },
            deps,
          ),
        )
        assert.deepStrictEqual(
          read,
          commands.map(command => ({ command, replyTo })),
        )
      }),
      { numRuns: runs(300) },
    )
  })

  test('is rejected if empty or cut within a command, and reading never throws', async () => {
    const event = (index: number): Command => ({
      kind: 'message',
      commandId: `${index}`,
      target: 'order/o-1',
      event: { type: 'ADD', index },
    })
    const bytes = packCommands([event(1), event(2)].map(itemOf))
    const first = itemBytes(itemOf(event(1)))
    for (let end = 0; end < bytes.length; end++)
      assert.equal(
        unpackCommands(bytes.subarray(0, end))?.length,
        end === first ? 1 : undefined,
        `${end} bytes`,
      )
    await fc.assert(
      fc.property(fc.uint8Array(), given => {
        unpackCommands(given)
      }),
      { numRuns: runs(2_000) },
    )
  })

  test('has a key that hashes to its shard, and a subject that no command has', () => {
    for (const shards of [1, 4, 64])
      for (let shard = 0; shard < shards; shard++)
        assert.equal(shardOf(commandGroupAddress('order', shard, shards), shards), shard)
    const subject = names.command(commandGroupAddress('order', 7, 64)).replace('.cmd.', '.shard.7.')
    assert.deepEqual(commandGroupSubject(subject), { prefix: 'perdure.shard.7.order.', type: 'order' })
    assert.equal(commandGroupSubject(names.command(addressOf('+', '+1'))), undefined)
    assert.equal(commandGroupSubject('perdure.shard.7.order.o-1'), undefined)
  })
})
