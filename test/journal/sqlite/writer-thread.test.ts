/**
 * A journal with a separate writer thread: what each side sees of the other, and what happens when one fails. While a test
 * does not await, no message from the thread is received; the tests use that to delay its reports.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import type { Worker } from 'node:worker_threads'
import { JournalThread, openJournal, type SqliteJournal } from '#journal/index.ts'
import { slowTest } from '#test/support/effort.ts'
import { type Applied, type CommitExtras, CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { assertSameAsModel } from '#test/support/journal-comparison.ts'
import { openForTest, testHolder, walSize } from '#test/support/journal-files.ts'
import { journalFixture } from '#test/support/journal-fixture.ts'
import { refusal } from '#test/support/journal-refusal.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { until } from '#test/support/until.ts'

const ADDRESSES = ['order/1', 'order/2', 'order/2/pay', 'stock/a']
const HELD_MS_MAX = 20_000

let path = ''
let remove = () => {}
let journal: SqliteJournal
let model: MemoryJournal
let maker: CommitMaker

beforeEach(() => {
  ;({ path, remove, model, maker } = journalFixture())
  journal = openForTest(path, { ownThread: true, limits: { materializeSliceEntriesMax: 1 } })
})
afterEach(() => {
  journal.close()
  remove()
})

async function commit(applied: readonly Applied[], extras?: CommitExtras): Promise<void> {
  const made = maker.make(applied, extras)
  await Promise.all([model.append(made), journal.append(made)])
}

/** Blocks until the condition holds for another connection, without receiving messages from the thread. */
function holdUntil(isSo: (reader: SqliteJournal) => boolean): void {
  const reader = openJournal({ path, readOnly: true })
  const pause = new Int32Array(new SharedArrayBuffer(4))
  const endAt = Date.now() + HELD_MS_MAX
  while (!isSo(reader)) {
    assert.ok(Date.now() < endAt, 'the thread does not come to it')
    Atomics.wait(pause, 0, 0, 5)
  }
  reader.close()
}

const letter = (position: number) => ({
  position,
  at: T0,
  command: { kind: 'timer' as const, commandId: 't', target: 'order/1', timer: position },
  error: { name: 'E', message: 'm' },
})
const settles = (id: string) => ({ resolvedLetters: [{ id, how: 'dropped' as const, reason: 'r' }] })

describe('rows that the writer thread has not reported yet', () => {
  it('change no result: nothing is duplicated, lost, or seen too early', async () => {
    const due = { timerDueAt: T0 + 1, retryDueAt: T0 + 2, hasWork: true }
    await commit([{ address: 'order/1', index: due }, { address: 'order/2' }], { letters: [letter(1)] })
    await commit([{ address: 'stock/a', persistSnapshot: true }], { letters: [letter(3)] })
    const old = journal.deadLetters(undefined, 1)[0]!.id
    journal.materialize()
    holdUntil(reader => reader.backlog().segments === 0)
    assert.equal(journal.backlog().segments, 2, 'it has not been told')
    assertSameAsModel(journal, model, ADDRESSES)
    await commit([{ address: 'order/1', record: { status: 'done' }, index: { value: 'b' } }])
    await commit([{ address: 'order/2/pay', index: due }], settles(old))
    await commit([{ address: 'order/1' }, { address: 'stock/a' }], { letters: [letter(6)] })
    const young = journal.deadLetters(undefined, 10).at(-1)!.id
    await commit([], settles(young))
    assertSameAsModel(journal, model, ADDRESSES)
    journal.materialize()
    holdUntil(reader => reader.backlog().segments === 0)
    assert.ok(journal.backlog().segments > 0, 'it has not been told')
    assertSameAsModel(journal, model, ADDRESSES)
    const query = { type: 'order', versions: ['v1'], until: T0 + 1_000 }
    assert.deepEqual(journal.ended(query, 10), model.ended(query, 10))
    journal.putMetadataOnce('order', 'new', 'f')
    assert.equal(journal.backlog().segments, 0)
    assertSameAsModel(journal, model, ADDRESSES)
  })
})

describe('a commit in flight', () => {
  it('is not visible before its promise resolves, even when it is durable', async () => {
    await commit([{ address: 'order/1' }], { letters: [letter(1)] })
    const made = maker.make([{ address: 'order/1' }, { address: 'order/2' }], { letters: [letter(2)] })
    const landed = journal.append(made)
    holdUntil(reader => reader.position === 3)
    // Request a materialization too early: nothing of the commit may reach the tables yet.
    journal.materialize()
    assertSameAsModel(journal, model, ADDRESSES)
    assert.equal([...journal.commits(0)].length, 1)
    await assert.rejects(journal.append(made), /the commit at 2 is still being written/)
    await landed
    await model.append(made)
    assertSameAsModel(journal, model, ADDRESSES)
    assert.equal([...journal.commits(0)].length, 2)
  })

  it('completes before a synchronous call to the thread returns', async () => {
    const made = maker.make([{ address: 'order/1' }])
    const landed = journal.append(made)
    assert.equal(journal.putMetadataOnce('order', '1', 'f'), 'f')
    assert.equal(journal.position, 1)
    await landed
    await model.append(made)
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('does not prevent a backup, which holds only whole commits', async () => {
    await commit([{ address: 'order/1' }, { address: 'order/2' }])
    const landed = journal.append(maker.make([{ address: 'order/1' }]))
    await journal.backup(join(path, 'copy'))
    await landed
    const copy = openJournal({ path: join(path, 'copy'), readOnly: true })
    assert.ok(copy.position >= 2)
    assert.equal(copy.verifyChain(), copy.position)
    copy.close()
  })

  it('is stored when the journal is closed meanwhile', async () => {
    const landed = journal.append(maker.make([{ address: 'order/1' }]))
    journal.close()
    await landed
    journal = openForTest(path, { ownThread: true })
    assert.equal(journal.position, 1)
    assert.equal(journal.wasKilled, false)
    assert.equal(journal.backlog().segments, 0)
  })
})

describe('a writer thread', () => {
  it('materializes in pauses, and leaves no long write-ahead log behind', async () => {
    journal.close()
    journal = openForTest(path, { ownThread: true, limits: { walPauseBytesMax: 1 } })
    for (let at = 0; at < 30; at++) await commit([{ address: `order/${at % 3}` }])
    journal.materialize()
    await until(() => journal.backlog().segments === 0 || undefined)
    // This thread reads the file to confirm the report. If the writer meets that reader, it leaves the log to the next pause.
    journal.materialize()
    await until(() => walSize(path) === 0 || undefined)
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('bounds the unmaterialized commits, however fast commits arrive', async () => {
    journal.close()
    const limits = { backlogSegmentsMax: 4, materializeSliceEntriesMax: 1 }
    journal = openForTest(path, { ownThread: true, limits })
    for (let at = 0; at < 60; at++) {
      await commit([{ address: `order/${at}` }, { address: `order/${at % 7}` }])
      assert.ok(journal.backlog().segments <= 9, `${journal.backlog().segments} are not materialized`)
    }
  })

  it('fails every request with the cause after a fatal error, and loses nothing', async () => {
    await commit([{ address: 'order/1' }])
    await commit([{ address: 'order/2' }])
    // The missing table makes the next materialization fail.
    execFileSync(process.execPath, ['-e', DROP_A_TABLE, join(path, 'journal.db')], {
      cwd: new URL('../../../', import.meta.url),
    })
    journal.materialize()
    const failed = /no such table/
    let made = maker.make([{ address: 'order/1' }])
    await assert.rejects(async () => {
      for (;;) {
        await journal.append(made)
        await model.append(made)
        made = maker.make([{ address: 'order/1' }])
      }
    }, failed)
    await assert.rejects(journal.append(made), failed)
    await assert.rejects(journal.compact(), failed)
    assert.throws(() => journal.putMetadataOnce('order', 'new', 'f'), failed)
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('is reused for the next journal when its own is closed', async t => {
    const reopen = async () => {
      journal.close()
      journal = openJournal({ path, holder: testHolder, ownThread: true })
      await commit([{ address: 'order/1' }])
    }
    await reopen()
    const started = t.mock.fn()
    process.on('worker', started)
    t.after(() => void process.off('worker', started))
    await reopen()
    await reopen()
    assert.equal(started.mock.callCount(), 0)
    assertSameAsModel(journal, model, ADDRESSES)
  })

  it('that exits rejects the commit in flight and all later ones with JournalFailed', async () => {
    journal.close()
    // Takes the idle thread, so that the next journal starts one.
    const other = openJournal({ path: join(path, 'other'), holder: testHolder, ownThread: true })
    const workers: Worker[] = []
    const note = (worker: Worker) => workers.push(worker)
    process.on('worker', note)
    journal = openJournal({ path, holder: testHolder, ownThread: true })
    await commit([{ address: 'order/1' }])
    process.off('worker', note)
    other.close()
    // Node emits 'worker' shortly after a thread starts, so the first may belong to the previous journal.
    const ended = workers.at(-1)!.terminate()
    const lost = journal.append(maker.make([{ address: 'order/1' }]))
    await assert.rejects(lost, refusal('JournalFailed', /writer thread .* has failed/))
    await ended
    await assert.rejects(
      journal.append(maker.make([])),
      refusal('JournalFailed', /writer thread .* has failed/),
    )
    await assert.rejects(journal.compact(), refusal('JournalFailed', /writer thread .* has failed/))
    assert.equal(journal.read('order/1')?.record.seq, 1, 'what was read before can be read')
    journal.materialize()
    journal.close()
    journal = openForTest(path)
    assert.ok(journal.position >= 1)
    assert.equal(journal.verifyChain(), journal.position)
  })

  it('keeps the process alive only for a commit in flight, and runs no preloaded modules', () => {
    const preloaded = join(path, 'preloaded.cjs')
    writeFileSync(preloaded, "console.log('loaded')")
    const program = `
      const { openJournal } = await import(${JSON.stringify(new URL('../../../journal/index.ts', import.meta.url).href)})
      const { CommitMaker } = await import(${JSON.stringify(new URL('../../support/journal-commits.ts', import.meta.url).href)})
      const holder = { pid: 1, host: 'h', since: 0, program: 'p' }
      const journal = openJournal({ path: ${JSON.stringify(join(path, 'other'))}, holder, ownThread: true })
      await journal.append(new CommitMaker().make([{ address: 'order/1' }]))
      console.log('durable')`
    const env = { ...process.env, NODE_OPTIONS: `--require ${preloaded}` }
    const args = ['--input-type=module', '-e', program]
    const printed = execFileSync(process.execPath, args, { timeout: 30_000, env })
    assert.equal(String(printed).trim(), 'loaded\ndurable')
  })
})

describe('a thread that writes several journals', () => {
  const shared = new JournalThread()
  const openedBeside = (name: string) =>
    openForTest(join(path, name), { sharedThread: shared, limits: { backlogSegmentsMax: 4 } })

  it('writes each journal correctly, whatever the others are doing', async () => {
    const sides = ['a', 'b', 'c'].map(name => ({
      name,
      journal: openedBeside(name),
      model: new MemoryJournal(),
      maker: new CommitMaker(),
    }))
    for (let round = 0; round < 20; round++)
      await Promise.all(
        sides.map(async (side, index) => {
          const made = side.maker.make([{ address: ADDRESSES[(round + index) % ADDRESSES.length]! }])
          await Promise.all([side.journal.append(made), side.model.append(made)])
          if (round % 5 === index) side.journal.materialize()
          if (round % 7 === index)
            assert.equal(side.journal.putMetadataOnce('order', `${round}`, side.name), side.name)
        }),
      )
    for (const side of sides) {
      assertSameAsModel(side.journal, side.model, ADDRESSES)
      side.journal.close()
      const again = openedBeside(side.name)
      assertSameAsModel(again, side.model, ADDRESSES)
      assert.equal(again.verifyChain(), 20)
      again.close()
    }
  })

  slowTest('shares one limit on unmaterialized bytes among all its journals', async () => {
    const [bytes, commits] = [5_000, 20]
    const backlogSharedBytesMax = 40_000
    const sides = ['a', 'b', 'c', 'd'].map(name => ({
      journal: openForTest(join(path, name), { sharedThread: shared, limits: { backlogSharedBytesMax } }),
      maker: new CommitMaker(),
    }))
    const event = { type: 'GO', text: 'x'.repeat(bytes) }
    const append = ({ journal, maker }: (typeof sides)[number]) =>
      journal.append(maker.make([{ address: 'order/1', event }]))
    for (let round = 0; round < commits; round++) await Promise.all(sides.map(append))
    const total = sides.reduce((sum, side) => sum + side.journal.backlog().bytes, 0)
    // Each journal has an active memtable and one being materialized, and each may exceed its limit by a commit.
    assert.ok(total <= 2 * (backlogSharedBytesMax + sides.length * 2 * bytes), `${total} bytes`)
    for (const { journal } of sides.slice(1)) journal.close()
    for (let round = 0; round < commits; round++) await append(sides[0]!)
    assert.ok(sides[0]!.journal.backlog().bytes > backlogSharedBytesMax, 'alone it shares with nobody')
    sides[0]!.journal.close()
  })

  slowTest('keeps writing the other journals when one fails', async () => {
    const broken = openedBeside('broken')
    const whole = openedBeside('whole')
    await broken.append(new CommitMaker().make([{ address: 'order/1' }]))
    execFileSync(process.execPath, ['-e', DROP_A_TABLE, join(path, 'broken', 'journal.db')], {
      cwd: new URL('../../../', import.meta.url),
    })
    await assert.rejects(broken.compact(), /no such table/)
    const others = new CommitMaker()
    await whole.append(others.make([{ address: 'order/1' }]))
    await whole.append(others.make([{ address: 'order/1' }]))
    assert.equal(whole.read('order/1')?.record.seq, 2)
    broken.close()
    whole.close()
  })

  slowTest('that exits fails all its journals; journals opened later get a new thread', async () => {
    const journals = ['a', 'b'].map(openedBeside)
    await Promise.all(journals.map(one => one.append(new CommitMaker().make([{ address: 'order/1' }]))))
    await shared.running().terminate()
    for (const one of journals) {
      await assert.rejects(
        one.append(new CommitMaker().make([])),
        refusal('JournalFailed', /writer thread .* has failed/),
      )
      one.close()
    }
    const again = openedBeside('a')
    assert.equal(again.position, 1)
    again.close()
  })
})

/** Damages the journal from outside, as any SQLite client could. */
const DROP_A_TABLE = "const D = require('better-sqlite3'); new D(process.argv[1]).exec('DROP TABLE fact')"
