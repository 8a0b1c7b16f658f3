/** Each kind of disk damage to a journal is either recovered from or refused; commits are never lost silently. */

import assert from 'node:assert/strict'
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { joined } from '#actors/codec/split-bytes.ts'
import { SetupError } from '#actors/errors/errors.ts'
import { connect } from '#journal/files/database.ts'
import { journalFiles } from '#journal/files/directory.ts'
import { type Damage, openJournal } from '#journal/index.ts'
import { checkHighWater } from '#journal/sqlite/memtable/load.ts'
import { SegmentTable } from '#journal/sqlite/tables/segment-table.ts'
import { runs } from '#test/support/effort.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import {
  copyJournal,
  flipByte,
  flipEvery,
  openForTest,
  tearWal,
  temporaryDirectory,
  walSize,
} from '#test/support/journal-files.ts'
import { refusal } from '#test/support/journal-refusal.ts'

/** A state whose bytes can be searched for in a file. */
const stateOf = (seq: number) => Buffer.from(`<state of order/1 at seq ${seq}>`)

describe('a damaged journal', () => {
  let path: string
  let copy: string
  let removeAll: () => void
  const journalFile = () => join(path, 'journal.db')

  beforeEach(() => {
    const directory = temporaryDirectory()
    const other = temporaryDirectory()
    path = directory.path
    copy = other.path
    removeAll = () => {
      directory.remove()
      other.remove()
    }
  })
  afterEach(() => removeAll())

  /** Ten entries of one actor, persisted snapshots at 4 and 8, closed. */
  async function makeJournal(): Promise<void> {
    const journal = openForTest(path)
    const maker = new CommitMaker()
    for (let seq = 1; seq <= 10; seq++)
      await journal.append(
        maker.make([
          {
            address: 'order/1',
            event: { type: 'STEP', mark: `<event ${seq}>` },
            record: { state: new Uint8Array(stateOf(seq)) },
            persistSnapshot: seq === 4 || seq === 8,
          },
        ]),
      )
    journal.close()
  }

  describe('with a flipped byte in a record', () => {
    it('returns the newer persisted snapshot as stale, and reports the damage', async () => {
      await makeJournal()
      flipEvery(journalFile(), stateOf(10))
      const damages: Damage[] = []
      const journal = openForTest(path, { onDamage: damage => damages.push(damage) })
      const stored = journal.read('order/1')
      assert.equal(stored?.record.seq, 8)
      assert.deepEqual(Buffer.from(joined(stored.record.state)), stateOf(8))
      assert.equal(stored.stale?.seq, 10)
      assert.deepEqual(
        damages.map(({ what, address, seq }) => ({ what, address, seq })),
        [{ what: 'record', address: 'order/1', seq: 10 }],
      )
      // The entries to fold onto the snapshot are still there.
      assert.deepEqual(
        journal.entries('order/1', 8, 10).map(entry => entry.seq),
        [9, 10],
      )
      journal.close()
    })

    it('returns the older snapshot when the newer is damaged too', async () => {
      await makeJournal()
      flipEvery(journalFile(), stateOf(10))
      flipEvery(journalFile(), stateOf(8))
      const damages: Damage[] = []
      const journal = openForTest(path, { onDamage: damage => damages.push(damage) })
      assert.equal(journal.read('order/1')?.record.seq, 4)
      assert.deepEqual(
        damages.map(({ what, seq }) => [what, seq]),
        [
          ['record', 10],
          ['snapshot', 8],
        ],
      )
      journal.close()
    })

    it('throws, naming the actor, when no copy of its record is intact; others still read', async () => {
      await makeJournal()
      const more = openForTest(path)
      await more.append(new CommitMaker(10).make([{ address: 'order/2' }]))
      more.close()
      for (const seq of [4, 8, 10]) flipEvery(journalFile(), stateOf(seq))
      const journal = openForTest(path)
      assert.throws(() => journal.read('order/1'), refusal('JournalCorrupt', /order\/1/))
      assert.equal(journal.read('order/2')?.record.seq, 1)
      journal.close()
    })

    it('reports a damaged persisted snapshot when it is read, and skips it', async () => {
      await makeJournal()
      flipEvery(journalFile(), stateOf(8))
      const damages: Damage[] = []
      const journal = openForTest(path, { onDamage: damage => damages.push(damage) })
      assert.equal(journal.read('order/1')?.record.seq, 10)
      assert.deepEqual(damages, [])
      assert.equal(journal.recordAt('order/1', 9)?.seq, 4)
      assert.deepEqual(
        damages.map(({ what, seq }) => [what, seq]),
        [['snapshot', 8]],
      )
      journal.close()
    })
  })

  describe('with commits that hold states as patches', () => {
    const large = (seq: number) =>
      new Uint8Array(Buffer.concat([stateOf(seq), Buffer.alloc(50_000, 'the same all through')]))

    /** The files after a crash: entries 1 to 5 materialized, a persisted snapshot at 3, and commit 6 as a patch of the row. */
    async function makePatched(): Promise<void> {
      const limits = { backlogSegmentsMax: 5, walBytesMax: 1 }
      const journal = openForTest(path, { limits })
      const maker = new CommitMaker()
      for (let seq = 1; seq <= 6; seq++)
        await journal.append(
          maker.make([{ address: 'order/1', record: { state: large(seq) }, persistSnapshot: seq === 3 }]),
        )
      assert.equal(journal.backlog().segments, 1)
      assert.ok(journal.backlog().bytes < 2_000, `${journal.backlog().bytes} bytes of a commit`)
      copyJournal(path, copy)
      journal.close()
    }

    it('rebuilds the state for the writer, for a concurrent reader, and in the tables', async () => {
      await makePatched()
      const journal = openForTest(copy)
      const read = (one: typeof journal) => Buffer.from(joined(one.read('order/1')!.record.state))
      assert.deepEqual(read(journal), Buffer.from(large(6)))
      const reader = openJournal({ path: copy, readOnly: true })
      assert.deepEqual(read(reader), Buffer.from(large(6)))
      reader.close()
      journal.materialize()
      assert.deepEqual(read(journal), Buffer.from(large(6)))
      assert.deepEqual(Buffer.from(joined(journal.recordAt('order/1', 4)!.state)), Buffer.from(large(3)))
      journal.close()
    })

    it('rebuilds the state after a crash in the middle of a materialization', async () => {
      const limits = { backlogSegmentsMax: 4, materializeSliceEntriesMax: 1 }
      const journal = openForTest(path, { limits })
      const maker = new CommitMaker()
      const addresses = ['order/1', 'order/2']
      // Commit 5 starts materializing the first four, one actor per commit; commit 9 starts on the next four.
      const step = (touched: readonly string[], seq: number) =>
        journal.append(maker.make(touched.map(address => ({ address, record: { state: large(seq) } }))))
      for (let seq = 1; seq <= 8; seq++) await step(addresses, seq)
      await step(['order/3'], 1)
      assert.equal(journal.backlog().segments, 5)
      copyJournal(path, copy)
      journal.close()
      const opened = openForTest(copy)
      for (const address of addresses)
        assert.deepEqual(Buffer.from(joined(opened.read(address)!.record.state)), Buffer.from(large(8)))
      opened.close()
    })

    it('yields whole states when its commits are iterated', async () => {
      const journal = openForTest(path)
      const maker = new CommitMaker()
      for (let seq = 1; seq <= 3; seq++)
        await journal.append(maker.make([{ address: 'order/1', record: { state: large(seq) } }]))
      assert.deepEqual(
        [...journal.commits(0)].flatMap(commit =>
          commit.records.map(({ state }) => Buffer.from(joined(state))),
        ),
        [1, 2, 3].map(seq => Buffer.from(large(seq))),
      )
      journal.close()
    })

    it('returns the snapshot when the base row of a patch is damaged, materialized or not', async () => {
      await makePatched()
      flipEvery(join(copy, 'journal.db'), stateOf(5))
      const damages: Damage[] = []
      const journal = openForTest(copy, { onDamage: damage => damages.push(damage) })
      for (const settled of [false, true]) {
        if (settled) journal.materialize()
        const stored = journal.read('order/1')
        assert.equal(stored?.record.seq, 3)
        assert.equal(stored.stale?.seq, 6)
        assert.deepEqual(
          journal.entries('order/1', 3, 10).map(entry => entry.seq),
          [4, 5, 6],
        )
        const { reason, ...damage } = damages.at(-1)!
        assert.deepEqual(damage, { what: 'record', address: 'order/1', seq: 6 })
        assert.match(reason, /base state of its patch is damaged|does not match its checksum/)
      }
      journal.close()
    })
  })

  describe('with a flipped byte in a commit', () => {
    it('names the position wherever the commit is read', async () => {
      await makeJournal()
      flipEvery(journalFile(), Buffer.from('<event 7>'))
      const journal = openForTest(path)
      const named = refusal('JournalCorrupt', /positions 7 to 7/, { from: 7, to: 7 })
      assert.throws(() => journal.verifyChain(), named)
      assert.throws(() => [...journal.commits(0)], named)
      assert.throws(() => journal.entries('order/1', 0, 10), named)
      assert.equal(journal.entries('order/1', 7, 10).length, 3)
      assert.equal(journal.read('order/1')?.record.seq, 10)
      journal.close()
    })

    it('is refused on opening when the commit is not materialized yet', async () => {
      const journal = openForTest(path, { limits: { walBytesMax: 1 } })
      const maker = new CommitMaker()
      for (let seq = 1; seq <= 5; seq++)
        await journal.append(
          maker.make([{ address: 'order/1', event: { type: 'E', mark: `<event ${seq}>` } }]),
        )
      copyJournal(path, copy)
      journal.close()
      flipEvery(join(copy, 'journal.db'), Buffer.from('<event 3>'))
      assert.throws(() => openForTest(copy), refusal('JournalCorrupt', /positions 3 to 3/))
    })

    it('names the position when the chain itself was edited', async () => {
      await makeJournal()
      const { hash } = await chainOf(path, 6)
      flipEvery(journalFile(), hash)
      const journal = openForTest(path)
      assert.throws(() => journal.verifyChain(), refusal('JournalCorrupt', /positions 6 to 6/))
      journal.close()
    })
  })

  it('is refused with the lost range wherever its WAL is cut, until the loss is accepted', async () => {
    const journal = openForTest(path)
    const maker = new CommitMaker()
    for (let at = 1; at <= 12; at++) {
      await journal.append(maker.make([{ address: `order/${at % 3}` }, { address: 'order/x' }]))
      if (at === 6) journal.materialize()
    }
    copyJournal(path, copy)
    journal.close()
    const whole = openForTest(copy)
    assert.equal(whole.position, 24)
    whole.close()
    const cuts = runs(40)
    for (let cut = 0; cut < cuts; cut++) {
      const torn = join(path, 'torn')
      rmSync(torn, { recursive: true, force: true })
      const again = openForTest(join(path, 'live'))
      const making = new CommitMaker(again.position)
      for (let at = 0; at < 5; at++) await again.append(making.make([{ address: `order/${at}` }]))
      copyJournal(join(path, 'live'), torn)
      const length = walSize(torn)
      const reached = again.position
      again.close()
      tearWal(torn, Math.floor((length * cut) / cuts))
      const error = thrownBy(() => openForTest(torn))
      assert.ok(error instanceof SetupError, `cut ${cut}: ${error}`)
      assert.equal(error.code, 'JournalTruncated')
      assert.equal(error.details.to, reached)
      const accepted = openForTest(torn, { acceptLoss: true })
      assert.equal(accepted.position, (error.details.from as number) - 1)
      assert.ok(accepted.position < reached)
      assert.equal(accepted.verifyChain(), accepted.position)
      await accepted.append(new CommitMaker(accepted.position).make([{ address: 'order/after' }]))
      accepted.close()
      // The loss has to be accepted only once.
      openForTest(torn).close()
    }
  })

  it('is refused when the database is gone but the high-water mark is not', async () => {
    await makeJournal()
    rmSync(journalFile())
    assert.throws(() => openForTest(path), refusal('JournalTruncated', /10/, { from: 1, to: 10 }))
  })

  it('is refused when its database was replaced by that of another journal', async () => {
    await makeJournal()
    const other = openForTest(copy)
    const maker = new CommitMaker()
    for (let at = 0; at < 12; at++) await other.append(maker.make([{ address: 'order/9' }]))
    other.close()
    writeFileSync(journalFile(), readFileSync(join(copy, 'journal.db')))
    assert.throws(() => openForTest(path), refusal('JournalTruncated', /differs from the one/))
  })

  it('is refused without its high-water mark, and gets a new one with acceptLoss', async () => {
    await makeJournal()
    rmSync(join(path, 'high-water'))
    assert.throws(() => openForTest(path), refusal('JournalTruncated', /missing/))
    openForTest(path, { acceptLoss: true }).close()
    openForTest(path).close()
  })

  it('survives a torn write of the mark, and is refused when both slots are damaged', async () => {
    await makeJournal()
    const mark = join(path, 'high-water')
    flipByte(mark, 30)
    openForTest(path).close()
    flipByte(mark, 30)
    flipByte(mark, 4096 + 30)
    assert.throws(() => openForTest(path), refusal('JournalTruncated', /damaged/))
  })

  it('is not reported by a reader that saw the mark before a starting writer had filled it', async () => {
    await makeJournal()
    const db = connect(journalFile(), { readOnly: true, durability: 'full', bytesMax: undefined })
    const check = () => checkHighWater(journalFiles(path), 'damaged', new SegmentTable(db))
    try {
      check()
      writeFileSync(join(path, 'high-water'), '')
      assert.throws(check, refusal('JournalTruncated', /damaged/))
    } finally {
      db.close()
    }
  })

  it('is refused when the file is not a database', async () => {
    await makeJournal()
    const size = statSync(journalFile()).size
    writeFileSync(journalFile(), Buffer.alloc(size, 'x'))
    assert.throws(() => openForTest(path), refusal('JournalCorrupt', /damaged/))
  })
})

/** The chain hash of a segment, straight from the file. */
async function chainOf(path: string, number: number): Promise<{ hash: Buffer }> {
  const { default: Database } = await import('better-sqlite3')
  const db = new Database(join(path, 'journal.db'), { readonly: true })
  const found = db.prepare('SELECT hash FROM segment WHERE number = ?').get(number) as { hash: Buffer }
  db.close()
  return found
}

function thrownBy(work: () => unknown): unknown {
  try {
    work()
    return undefined
  } catch (error) {
    return error
  }
}
