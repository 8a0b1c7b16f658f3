/** How often a reader is warned that pruning hides whether its actor was replaced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '../../../actors/limits/limits.js'
import { assertSameActor } from '../../../runtime/handle/same-actor.js'
import { engineFixture } from '../../support/engine-fixture.js'
import { noteTakerWith } from '../../support/note-taker.js'

const person = noteTakerWith({ keep: { entries: 2 } })
const note = { type: 'NOTE', text: 'hello' } as const

for (const sink of ['its logger', 'the process'])
  test(`a reader that keeps reconnecting warns ${sink} once for each replacement`, async t => {
    const logged: string[] = []
    const warn = (_: object, message: string) => void logged.push(message)
    const logger = sink === 'its logger' ? { warn } : undefined
    if (logger === undefined) t.mock.method(process, 'emitWarning', (text: unknown) => warn({}, String(text)))
    await using rt = await engineFixture([person])
    for (const key of ['ann', 'bob']) {
      const actor = rt.actor(person, key)
      const read = (atSeq?: number) => rt.engine.service.api.get({ address: actor.id, atSeq })
      await actor.send(note)
      const seen = await read()
      assert.ok(seen)
      for (const replacements of [1, 2]) {
        await actor.erase()
        await rt.advance(1)
        for (let sent = 0; sent < 8; sent++) await actor.send(note)
        await rt.advance(2 * limits.retentionSweepMs)
        for (let checks = 0; checks < 3; checks++) await assertSameActor(actor.id, seen, read, logger)
        assert.equal(logged.filter(line => line.includes(actor.id)).length, replacements, key)
      }
    }
  })
