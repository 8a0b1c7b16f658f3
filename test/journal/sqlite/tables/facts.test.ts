/** A journal's positions in the streams of a cluster are stored atomically with the commit that advanced them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import type { Commit, InboxPosition } from '#actors/model/commit.ts'
import type { Journal, LogPosition } from '#actors/ports/journal.ts'
import { openJournal } from '#journal/index.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory, writers } from '#test/support/journal-files.ts'

const log = (sequence: number): LogPosition => ({ incarnation: 1, sequence, hash: `l${sequence}` })
const read = (inbox: InboxPosition['inbox'], sequence: number) => ({ inbox, sequence, hash: `i${sequence}` })
const placeOf = (journal: Journal) => ({ log: journal.logPosition, taken: journal.taken() })

for (const { name, ownThread } of writers)
  describe(`the stream positions of a journal, ${name}`, () => {
    let path = ''
    let remove = () => {}
    let maker: CommitMaker
    beforeEach(() => {
      const directory = temporaryDirectory()
      path = directory.path
      remove = directory.remove
      maker = new CommitMaker()
    })
    afterEach(() => remove())

    const next = (...taken: InboxPosition[]): Commit => ({ ...maker.make([{ address: 'order/1' }]), taken })

    it('advance with a durable commit, survive a crash, and stay if a commit has none', async () => {
      const [lived, crashed] = [join(path, 'lived'), join(path, 'crashed')]
      const journal = openForTest(lived, { ownThread })
      assert.deepEqual(placeOf(journal), { log: undefined, taken: [] })
      await journal.append(next(read('commands', 3)), log(10))
      const flight = journal.append(next(read('sends', 1), read('commands', 4)), log(11))
      if (ownThread)
        assert.deepEqual(placeOf(journal), { log: log(10), taken: [read('commands', 3)] }, 'not before it is')
      await flight
      await journal.append(maker.make([{ address: 'order/2' }]))
      const place = { log: log(11), taken: [read('commands', 4), read('sends', 1)] }
      assert.deepEqual(placeOf(journal), place)
      const reader = openJournal({ path: lived, readOnly: true })
      assert.deepEqual(placeOf(reader), place)
      reader.close()
      copyJournal(lived, crashed)
      journal.close()
      for (const left of [lived, crashed]) {
        const again = openForTest(left, { ownThread })
        assert.deepEqual(placeOf(again), place)
        await again.append(new CommitMaker(3).make([{ address: 'order/3' }]), log(12))
        assert.deepEqual(placeOf(again), { ...place, log: log(12) })
        again.close()
      }
    })
  })
