/**
 * A journal as a copy of a cluster's log: commits that are durable in the log are readable at once, and a thread writes them
 * soon after, several at a time. While a test does not await, no message from the thread is received.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import Database from 'better-sqlite3'
import { SetupError } from '#actors/errors/errors.ts'
import type { LogPosition } from '#actors/ports/journal.ts'
import { openJournal, type SqliteJournal, type WriterOptions } from '#journal/index.ts'
import { CopyLag } from '#journal/sqlite/writer/copy-writer.ts'
import { GROUP_ROWS_MAX } from '#journal/sqlite/writer/grouped-insert.ts'
import { type Applied, type CommitExtras, CommitMaker, noise } from '#test/support/journal-commits.ts'
import { assertSameAsModel } from '#test/support/journal-comparison.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { journalFixture } from '#test/support/journal-fixture.ts'
import type { MemoryJournal } from '#test/support/memory-journal.ts'
import { until } from '#test/support/until.ts'

const ADDRESSES = ['order/1', 'order/2', 'order/3']
const FOREVER_MS = 1_000_000
const COMMITS = 9

let path = ''
let remove = () => {}
let journal: SqliteJournal
let model: MemoryJournal
let maker: CommitMaker

beforeEach(() => {
  ;({ path, remove, model, maker } = journalFixture())
})
afterEach(() => {
  journal.close()
  remove()
})

function open(options: Partial<WriterOptions> = {}): void {
  journal = openForTest(path, { ownThread: true, durability: 'normal', ...options })
}

const logged = (sequence: number): LogPosition => ({ incarnation: 1, sequence, hash: `hash ${sequence}` })

async function commit(applied: readonly Applied[], extras?: CommitExtras): Promise<void> {
  const made = maker.make(applied, extras)
  await Promise.all([model.append(made, logged(made.first)), journal.append(made, logged(made.first))])
}

async function commitSome(count: number): Promise<void> {
  for (let at = 0; at < count; at++) await commit([{ address: ADDRESSES[at % ADDRESSES.length]! }])
}

function onDisk<T>(look: (reader: SqliteJournal) => T): T {
  const reader = openJournal({ path, readOnly: true })
  try {
    return look(reader)
  } finally {
    reader.close()
  }
}

describe('commits that are durable in the log', () => {
  it('are visible to every query before they are written', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS } })
    await commitSome(COMMITS)
    assert.equal(
      onDisk(reader => reader.position),
      0,
    )
    assertSameAsModel(journal, model, ADDRESSES)
    assert.deepEqual(journal.logPosition, logged(COMMITS))
    assert.deepEqual(
      [...journal.commits(0)].map(({ first }) => first),
      Array.from({ length: COMMITS }, (_, at) => at + 1),
    )
  })

  it('are written soon, even if no further commit follows', async () => {
    open({ limits: { copyBufferMs: 20 } })
    await commitSome(COMMITS)
    while (onDisk(reader => reader.position) < COMMITS) await new Promise(resolve => setTimeout(resolve, 5))
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('are materialized when a flush writes them while the journal is idle', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS } })
    await commitSome(2)
    journal.materialize()
    journal.flush()
    await until(() => journal.backlog().segments === 0 || undefined)
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('are materialized when written, with earlier ones, and leave no segment records', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS } })
    await commitSome(2)
    // A flush writes these without materializing them.
    journal.flush()
    assert.equal(
      onDisk(reader => reader.backlog().segments),
      2,
    )
    await commitSome(COMMITS)
    journal.close()
    open({ limits: { copyBufferMs: 20 } })
    await commitSome(2)
    while (journal.backlog().segments > 0) await new Promise(resolve => setTimeout(resolve, 5))
    assert.deepEqual(
      onDisk(reader => [reader.position, reader.backlog().segments]),
      [4 + COMMITS, 0],
    )
    const shell = new Database(join(path, 'journal.db'), { readonly: true })
    assert.equal(shell.prepare('SELECT count(*) FROM segment_records').pluck().get(), 0)
    assert.equal(shell.prepare('SELECT count(*) FROM history').pluck().get(), 4 + COMMITS)
    shell.close()
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('update the right rows for any number of new and existing actors', async () => {
    open({ limits: { copyBufferMs: 1 } })
    const many = Array.from({ length: 2 * GROUP_ROWS_MAX + 3 }, (_, at) => `order/${at}`)
    for (const addresses of [many.slice(7, 40), many.toReversed()]) {
      await commit(addresses.map(address => ({ address, index: { value: address } })))
      while (journal.backlog().segments > 0) await new Promise(resolve => setTimeout(resolve, 5))
    }
    assertSameAsModel(journal, model, many)
  })

  it('are written before their states exceed the memory limit', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS, backlogStatesBytesMax: 100_000 } })
    const state = Buffer.alloc(60_000, 'state')
    for (let at = 0; at < 2 * ADDRESSES.length; at++) {
      state[0] = at
      await commit([{ address: ADDRESSES[at % ADDRESSES.length]!, record: { state: new Uint8Array(state) } }])
    }
    while (onDisk(reader => reader.position) === 0) await new Promise(resolve => setTimeout(resolve, 5))
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('are written on close and on materialize()', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS } })
    await commitSome(4)
    journal.materialize()
    while (journal.backlog().segments > 0) await new Promise(resolve => setTimeout(resolve, 5))
    assertSameAsModel(journal, model, ADDRESSES)
    await commitSome(COMMITS)
    journal.close()
    open()
    assertSameAsModel(journal, model, ADDRESSES)
    assert.equal(journal.verifyChain(), 4 + COMMITS)
  })

  it('wait when too many are unwritten', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS, copyBufferCommitsMax: 2 } })
    const seen: number[] = []
    for (let at = 0; at < COMMITS; at++) {
      await commitSome(1)
      seen.push(COMMITS - onDisk(reader => reader.position) - (COMMITS - at - 1))
    }
    assert.ok(Math.max(...seen) <= 4, `behind: ${seen}`)
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('keep the process alive until they are written, also behind a full buffer', async () => {
    const ports = () => process.getActiveResourcesInfo().filter(kind => kind === 'MessagePort').length
    open({ limits: { copyBufferMs: FOREVER_MS, copyBufferCommitsMax: 2 } })
    await commitSome(3)
    await until(() => journal.backlog().segments === 1 || undefined)
    const whileBuffered = ports()
    journal.flush()
    assert.ok(ports() < whileBuffered)
  })

  it('are materialized in slices while more arrive', async () => {
    open({ limits: { backlogSegmentsMax: 4, materializeSliceEntriesMax: 1, copyBufferCommitsMax: 3 } })
    for (let round = 0; round < 10; round++) {
      await commitSome(COMMITS)
      assertSameAsModel(journal, model, ADDRESSES)
    }
    journal.close()
    open()
    assertSameAsModel(journal, model, ADDRESSES)
  })
})

describe('a copy whose process dies', () => {
  it('reopens at a commit boundary of the log, and continues from there', async () => {
    open({ limits: { copyBufferMs: FOREVER_MS, copyBufferCommitsMax: 4 } })
    await commitSome(COMMITS)
    const crashed = temporaryDirectory()
    copyJournal(path, crashed.path)
    const later = openForTest(crashed.path, { ownThread: true, durability: 'normal' })
    const { position } = later
    assert.ok(position < COMMITS)
    assert.deepEqual(later.logPosition, position === 0 ? undefined : logged(position))
    assert.equal(later.verifyChain(), position)
    // Simulates reading the log again.
    const again = new CommitMaker()
    for (let at = 0; at < COMMITS; at++) {
      const made = again.make([{ address: ADDRESSES[at % ADDRESSES.length]! }])
      if (made.first > position) await later.append(made, logged(made.first))
    }
    assertSameAsModel(later, model, ADDRESSES)
    later.close()
    crashed.remove()
  })
})

describe('a copy without disk space', () => {
  it('keeps its accepted commits readable, and accepts no more than its lag limit', async () => {
    open({ bytesMax: 600_000, limits: { copyBufferMs: FOREVER_MS, copyBufferCommitsMax: 2 } })
    const isFull = { code: 'JournalFull' }
    const event = { type: 'GO', text: noise(400_000) }
    let known = 0
    await assert.rejects(async () => {
      for (; known < COMMITS; known++) await commit([{ address: 'order/1', event }])
    }, isFull)
    assert.ok(known >= 1 && known <= 5, `known: ${known}`)
    assert.equal(journal.position, known)
    assert.equal(journal.read('order/1')?.record.seq, known)
    const refused = new CommitMaker(known).make([{ address: 'order/3' }])
    await assert.rejects(journal.append(refused, logged(refused.first)), isFull)
    assert.equal(journal.position, known)
    assert.ok(onDisk(reader => reader.position) < known)
  })

  it('continues once there is space', async () => {
    const lag = new CopyLag({ copyBufferCommitsMax: 1, copyBufferBytesMax: 1_000 })
    const bytes = Buffer.alloc(10)
    lag.sent({ number: 1, first: 1, last: 1, at: 0, entries: bytes, records: bytes })
    assert.equal(lag.isLong, false)
    assert.equal(lag.refused(new SetupError('JournalFull', 'no room')), undefined)
    assert.equal(lag.isLong, true)
    const turn = lag.shorter()
    lag.written(1)
    await turn
    assert.ok(lag.isNone && !lag.isLong)
  })

  it('reports any other error that prevents writing', () => {
    const lag = new CopyLag({ copyBufferCommitsMax: 1, copyBufferBytesMax: 1_000 })
    const why = new Error('the disk is gone')
    assert.equal(lag.refused(why), undefined, 'nothing was behind')
    lag.sent({ number: 1, first: 1, last: 1, at: 0, entries: Buffer.alloc(1), records: Buffer.alloc(1) })
    assert.equal(lag.refused(why), why)
  })
})
