/** Part of the journal contract: dead letters, and counts of actors. */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { toErrorValue } from '#actors/codec/codec.ts'
import { CommandHeldError } from '#actors/errors/errors.ts'
import type { DeadLetter } from '#actors/model/commit.ts'
import type { Journal, StoredLetter } from '#actors/ports/journal.ts'
import { type Applied, type CommitExtras, CommitMaker, remove, T0 } from '#test/support/journal-commits.ts'
import type { JournalKind } from './journal.contract.ts'

export function lettersContract(name: string, kind: JournalKind): void {
  for (const settled of [false, true])
    describe(`${name}: dead letters, ${settled ? 'materialized' : 'not materialized yet'}`, () => {
      let journal: Journal
      let maker: CommitMaker
      const commit = async (applied: readonly Applied[], extras?: CommitExtras) => {
        await journal.append(maker.make(applied, extras))
        if (settled) journal.materialize()
      }
      const idsOf = () => journal.deadLetters(undefined, 100).map(one => one.id)

      beforeEach(() => {
        journal = kind.open()
        maker = new CommitMaker()
      })
      afterEach(() => {
        journal.close()
        kind.dispose()
      })

      it('are kept in order with unique ids, even at the same position', async () => {
        const letters = ['a', 'b', 'c', 'd'].map(id => letter(id))
        await commit([{ address: 'order/1' }], { letters: letters.slice(0, 2) })
        // A commit with only a dead letter does not advance the position.
        await commit([], { letters: letters.slice(2, 3) })
        await commit([{ address: 'order/1' }], { letters: letters.slice(3) })
        const kept = journal.deadLetters(undefined, 10)
        assert.deepStrictEqual(
          kept.map(({ id: _, ...one }) => one),
          letters,
        )
        const ids = kept.map(one => one.id)
        assert.equal(new Set(ids).size, 4)
        assert.deepEqual([...ids].sort(), ids)
        assert.equal(journal.countDeadLetters(), 4)
        for (const one of kept) assert.deepStrictEqual(journal.deadLetter(one.id), one)
        assert.deepStrictEqual(journal.deadLetters(ids[0], 2), kept.slice(1, 3))
        assert.deepStrictEqual(journal.deadLetters(ids[3], 2), [])
      })

      it('are read and counted apart from the commands that wait', async () => {
        const held = (position: number) =>
          toErrorValue(new CommandHeldError('order/1', undefined, position, false))
        const { position } = letter('a')
        const forRoom = { ...letter('room'), error: held(position), heldFor: { storedAt: T0, rank: 0 } }
        const forCode = { ...letter('code'), error: held(position), heldFor: { type: 'order' } }
        const thrownAgain = { ...letter('failed'), error: held(position + 1) }
        await commit([{ address: 'order/1' }], { letters: [forRoom, thrownAgain, forCode] })
        const commandIds = (letters: readonly StoredLetter[]) => letters.map(one => one.command.commandId)
        const waiting = journal.waitingCommands(undefined, 10)
        const { id } = waiting[0]!
        assert.deepEqual(commandIds(waiting), ['room', 'code'])
        assert.deepEqual(commandIds(journal.waitingCommands(id, 1)), ['code'])
        for (const only of [undefined, { address: forRoom.command.target }])
          assert.deepEqual(commandIds(journal.deadLetters(undefined, 1, only)), ['failed'])
        assert.deepEqual([journal.waitingCommand(id), journal.deadLetter(id)], [waiting[0], undefined])
        assert.equal(journal.waitingCommand(idsOf()[0]!), undefined)
        assert.equal(journal.countDeadLetters(), 1)

        await commit([], { resolvedLetters: [{ id, how: 'redriven' }] })
        assert.deepEqual(commandIds(journal.waitingCommands(undefined, 10)), ['code'])
        assert.equal(journal.countDeadLetters(), 1)
      })

      it('are not found under an unknown or malformed id', async () => {
        await commit([{ address: 'order/1' }], { letters: [letter('a')] })
        for (const id of ['', '1', 'x', '000000000001-0009', '1-0', "'; --"])
          assert.equal(journal.deadLetter(id), undefined)
      })

      it('are removed by the commit that settles them, and their ids are not reused', async () => {
        await commit([{ address: 'order/1' }], { letters: [letter('a'), letter('b'), letter('c')] })
        const [a, b, c] = idsOf()
        await commit([], { resolvedLetters: [{ id: b!, how: 'dropped', reason: 'no use' }] })
        assert.deepEqual([idsOf(), journal.countDeadLetters()], [[a, c], 2])
        assert.equal(journal.deadLetter(b!), undefined)
        await commit([{ address: 'order/1' }], {
          resolvedLetters: [{ id: c!, how: 'redriven' }],
          letters: [letter('d')],
        })
        const [, d] = idsOf()
        assert.deepEqual(idsOf(), [a, d])
        assert.equal([a, b, c].includes(d), false)
        assert.equal(journal.deadLetter(d!)?.command.commandId, 'd')
        assert.deepEqual(
          [...journal.commits(0)].flatMap(one => one.resolvedLetters),
          [
            { id: b, how: 'dropped', reason: 'no use' },
            { id: c, how: 'redriven' },
          ],
        )
      })

      it('cannot be settled twice or when unknown: the whole commit is refused', async () => {
        await commit([{ address: 'order/1' }], { letters: [letter('a')] })
        const [id] = idsOf()
        const materialize = (...ids: string[]) =>
          commit([], { resolvedLetters: ids.map(id => ({ id, how: 'dropped' as const })) })
        await assert.rejects(materialize(id!, id!), /removes dead letter/)
        await assert.rejects(materialize('000000000009-0000'), /000000000009-0000/)
        assert.deepEqual(idsOf(), [id])
        await materialize(id!)
        await assert.rejects(materialize(id!), /does not exist/)
      })

      it('are removed with their actor and its descendants, and no others', async () => {
        const targets = ['order/1', 'order/1/pay', 'order/10', 'order/2']
        await commit(
          targets.map(address => ({ address })),
          { letters: targets.map(target => letter(target, target)) },
        )
        await remove(journal, { roots: ['order/1'] })
        assert.deepEqual(
          journal.deadLetters(undefined, 10).map(one => one.command.target),
          ['order/10', 'order/2'],
        )
        assert.equal(journal.countDeadLetters(), 2)
      })

      it('roots are counted by type, version and status, as last committed', async () => {
        const v2 = { record: { version: 'v2' } }
        await commit([
          { address: 'order/1' },
          { address: 'order/2' },
          { address: 'order/2/child' },
          { address: 'order/3', ...v2 },
          { address: 'a%20b/1' },
        ])
        await commit([
          { address: 'order/1', record: { status: 'done' } },
          { address: 'order/2', ...v2 },
        ])
        assert.deepEqual(journal.counts(), [
          { type: 'a b', version: 'v1', status: 'active', count: 1 },
          { type: 'order', version: 'v1', status: 'done', count: 1 },
          { type: 'order', version: 'v2', status: 'active', count: 2 },
        ])
        await remove(journal, { roots: ['order/1'] })
        assert.deepEqual(
          journal.counts().map(one => one.count),
          [1, 2],
        )
        assert.equal(journal.count({ version: 'v2' }), 2)
        assert.deepEqual(
          journal.list({ version: 'v2', limit: 10 }).map(one => one.address),
          ['order/2', 'order/3'],
        )
      })
    })
}

function letter(commandId: string, target = 'order/1'): DeadLetter {
  return {
    position: 1,
    at: T0,
    command: {
      kind: 'message',
      commandId,
      target,
      event: { type: 'GO' },
      redriven: 'earlier',
      sender: 'order/9',
    },
    error: { name: 'E', message: 'no' },
  }
}
