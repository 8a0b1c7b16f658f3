/** What a command's origin decides: whether its refusal is kept as a dead letter, and whether it may wait for room. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '#actors/model/command.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import type { OpenCommit } from '#runtime/core/engine/commit/open-commit.ts'
import { mayQueue } from '#runtime/core/engine/waiting/admission.ts'
import { defineStore } from '#runtime/index.ts'
import { deadLetters, engineFixture } from '#test/support/engine-fixture.ts'

/** A batch is a built-in actor, so only its origin decides whether its message may wait. */
const BATCH = 'perdure:batch/b'

/** For each origin: the fields of the command, and those of its delivery if it has one. */
const ORIGINS: Record<string, [Partial<Command>, Partial<Delivery>?]> = {
  client: [{}, {}],
  'former owner': [{ sender: BATCH }, {}],
  stream: [{}, { wantsNoReply: true }],
  actor: [{ sender: BATCH }],
  'client before a crash': [{ attempts: 1 }],
  'stream before a crash': [{ attempts: 1, unheard: true }],
  held: [{}],
}

function messages(): { command: Command; delivery: Delivery | undefined }[] {
  return Object.entries(ORIGINS).map(([commandId, [fields, given]]) => {
    const command = {
      kind: 'message',
      commandId,
      target: 'till/t',
      event: { type: 'SALE' },
      ...fields,
    } as Command
    return { command, delivery: given && { command, bytes: 1, respond() {}, ...given } }
  })
}

test('a refused command is a dead letter, unless a client gets the refusal or will ask again', async () => {
  const till = defineStore({ type: 'till', store: { context: {}, on: { SALE: context => context } } })
  await using rt = await engineFixture([till])
  const { host } = rt.engine.shard
  // The till was never started, so it refuses every event.
  for (const { command, delivery } of messages()) {
    if (delivery === undefined) host.submit(command)
    else host.deliver(delivery)
    await rt.advance(0)
  }
  assert.deepEqual(
    deadLetters(rt).map(({ command }) => command.commandId),
    ['former owner', 'stream', 'actor', 'stream before a crash', 'held'],
  )
})

test('an event may wait for room if it has come through a stream, also after a crash or a hold', () => {
  const queuedIf = (isSenderHere: boolean) => {
    const open = { format: CURRENT_FORMAT, options: { isHere: () => isSenderHere } } as unknown as OpenCommit
    return messages()
      .filter(({ command, delivery }) => mayQueue(command, delivery, open))
      .map(({ command }) => command.commandId)
  }
  assert.deepEqual(queuedIf(true), ['stream', 'stream before a crash', 'held'])
  assert.deepEqual(queuedIf(false), ['stream', 'actor', 'stream before a crash', 'held'])
})
