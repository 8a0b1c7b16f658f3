/** Backup and restore of a journal: each succeeds completely or leaves nothing behind. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import Database from 'better-sqlite3'
import { openJournal, restoreJournal } from '#journal/index.ts'
import { slowTest } from '#test/support/effort.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { flipByte, flipEvery, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { refusal } from '#test/support/journal-refusal.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const filler = (n: number) => ({ type: 'FILL', n, text: `${n} `.repeat(2_000) })

let root = ''
let remove = () => {}
const at = (name: string) => join(root, name)

beforeEach(() => {
  const directory = temporaryDirectory()
  root = directory.path
  remove = directory.remove
})
afterEach(() => remove())

/** A journal of forty commits, half of them materialized, with dead letters and a pending command. */
async function journalIn(path: string) {
  const journal = openForTest(path)
  const maker = new CommitMaker()
  for (let n = 1; n <= 40; n++) {
    const address = `order/${n % 7}`
    const command = { kind: 'message', commandId: `c${n}`, target: address, event: filler(n) } as const
    await journal.append(
      maker.make([{ address, event: filler(n), persistSnapshot: n % 5 === 0 }], {
        pending: n === 40 ? [command] : [],
        letters: n % 20 === 0 ? [{ position: n, at: n, command, error: { name: 'E', message: 'm' } }] : [],
      }),
    )
    if (n === 20) journal.materialize()
  }
  return { journal, maker }
}

/** The results of the journal's read methods, for comparison. */
function everything(path: string) {
  const journal = openJournal({ path, readOnly: true })
  const { position } = journal
  const all = {
    position,
    pending: journal.pending(),
    letters: journal.deadLetters(undefined, 100),
    counts: journal.counts(),
    commits: [...journal.commits(0)].map(({ records: _, ...one }) => one),
    actors: journal.list({ limit: 100 }),
    records: Array.from({ length: 7 }, (_, n) => journal.read(`order/${n}`)),
    chain: journal.verifyChain(),
  }
  journal.close()
  return all
}

describe('a backup', () => {
  for (const isOpen of [true, false])
    it(`of ${isOpen ? 'an open' : 'a closed'} journal restores to the same contents`, async () => {
      const { journal } = await journalIn(at('data'))
      if (!isOpen) journal.close()
      const from = isOpen ? journal : openJournal({ path: at('data'), readOnly: true })
      const was = everything(at('data'))
      const made = await from.backup(at('backup'))
      assert.equal(made.position, 40)
      assert.ok(made.bytes > 100_000)
      from.close()
      assert.deepEqual(await restoreJournal(at('backup'), at('restored')), made)
      assert.deepEqual(everything(at('restored')), was)
      assert.deepEqual(everything(at('backup')), was)
    })

  slowTest('is consistent as of one commit while the journal keeps appending', async () => {
    const { journal, maker } = await journalIn(at('data'))
    const backup = journal.backup(at('backup'))
    let isDone = false
    const done = backup.then(made => {
      isDone = true
      return made
    })
    while (!isDone) {
      await journal.append(maker.make([{ address: 'order/1', event: filler(0) }]))
      await new Promise(resolve => setImmediate(resolve))
    }
    const { position } = await done
    assert.ok(position >= 40 && position <= journal.position)
    assert.equal(journal.verifyChain(), journal.position)
    const commits = [...journal.commits(0)].map(({ records: _, ...one }) => one).slice(0, position)
    journal.close()
    await restoreJournal(at('backup'), at('restored'))
    assert.deepEqual(everything(at('restored')).commits, commits)
  })

  it('restores to a writable journal that does not count as killed', async () => {
    const { journal, maker } = await journalIn(at('data'))
    await journal.backup(at('backup'))
    journal.close()
    await restoreJournal(at('backup'), at('restored'))
    const restored = openForTest(at('restored'))
    assert.equal(restored.wasKilled, false)
    await restored.append(maker.make([{ address: 'order/new' }]))
    restored.materialize()
    restored.close()
    assert.equal(everything(at('restored')).chain, 41)
  })

  slowTest('of an empty journal restores to an empty one', async () => {
    const journal = openForTest(at('data'))
    assert.equal((await journal.backup(at('backup'))).position, 0)
    journal.close()
    await restoreJournal(at('backup'), at('restored'))
    assert.equal(everything(at('restored')).position, 0)
  })

  slowTest('may run concurrently with another, but not into the same directory', async () => {
    const { journal } = await journalIn(at('data'))
    const made = await Promise.allSettled([
      journal.backup(at('one')),
      journal.backup(at('two')),
      journal.backup(at('one')),
    ])
    assert.deepEqual(
      made.map(one => one.status),
      ['fulfilled', 'fulfilled', 'rejected'],
    )
    journal.close()
    for (const name of ['one', 'two']) assert.equal(everything(at(name)).chain, 40)
  })

  it('of a damaged journal is refused, and leaves no files', async () => {
    const { journal } = await journalIn(at('data'))
    journal.close()
    const file = join(at('data'), 'journal.db')
    const db = new Database(file)
    const stored = db.prepare('SELECT bytes FROM segment_entries WHERE number = 17').pluck().get() as Buffer
    db.close()
    flipEvery(file, stored.subarray(Math.floor(stored.length / 2)))
    const reader = openJournal({ path: at('data'), readOnly: true })
    await assert.rejects(reader.backup(at('backup')), refusal('JournalCorrupt', /positions 17 to 17/))
    reader.close()
    assert.deepEqual(readdirSync(root), ['data'])
  })

  slowTest('that is cancelled leaves no files, and the journal stays usable', async () => {
    const { journal, maker } = await journalIn(at('data'))
    const late = new AbortController()
    const cancelled = journal.backup(at('backup'), { signal: late.signal })
    late.abort(new Error('changed my mind'))
    await assert.rejects(cancelled, /changed my mind/)
    await assert.rejects(journal.backup(at('backup'), { signal: late.signal }), /changed my mind/)
    assert.deepEqual(readdirSync(root), ['data'])
    await journal.append(maker.make([{ address: 'order/1' }]))
    assert.equal((await journal.backup(at('backup'))).position, 41)
    journal.close()
  })

  slowTest('without disk space is refused, and leaves no files', async context => {
    mkdirSync(at('disk'))
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=200k', 'tmpfs', at('disk')], { stdio: 'ignore' })
    } catch {
      return context.skip('mounting is not allowed here')
    }
    const { journal } = await journalIn(at('data'))
    try {
      await assert.rejects(
        journal.backup(join(at('disk'), 'backup')),
        refusal('JournalFull', /not enough disk space/),
      )
      assert.deepEqual(readdirSync(at('disk')), [])
      await assert.rejects(journal.backup(at('disk')), refusal('DirectoryUnwritable', /mount point/))
    } finally {
      journal.close()
      execFileSync('umount', ['-l', at('disk')])
    }
  })

  slowTest('goes into a new or empty directory only', async () => {
    const { journal } = await journalIn(at('data'))
    mkdirSync(at('empty'))
    await journal.backup(at('empty'))
    await assert.rejects(journal.backup(at('empty')), refusal('DirectoryNotEmpty', /empty is not empty/))
    writeFileSync(at('file'), '')
    await assert.rejects(journal.backup(at('file')), refusal('DirectoryUnwritable', /is a file/))
    await assert.rejects(journal.backup(at('data')), refusal('DirectoryHeld', /in use/))
    await journal.backup(join(at('new'), 'below'))
    journal.close()
    assert.equal(everything(join(at('new'), 'below')).chain, 40)
  })

  it('of an in-memory journal is refused', async () => {
    await assert.rejects(new MemoryJournal().backup(at('backup')), refusal('JournalMissing', /in memory/))
  })
})

describe('a restore', () => {
  beforeEach(async () => {
    const { journal } = await journalIn(at('data'))
    await journal.backup(at('backup'))
    journal.close()
    rmSync(at('data'), { recursive: true })
  })
  const restore = () => restoreJournal(at('backup'), at('restored'))

  it('refuses a backup with a flipped byte, wherever it is', async () => {
    const file = join(at('backup'), 'journal.db')
    const { length } = readFileSync(file)
    for (const offset of [100, Math.floor(length / 3), length - 1]) {
      flipByte(file, offset)
      await assert.rejects(restore(), refusal('JournalCorrupt', /does not match the backup's manifest/))
      flipByte(file, offset)
    }
    flipByte(join(at('backup'), 'backup.json'), 0)
    await assert.rejects(restore(), refusal('JournalCorrupt', /not a valid backup manifest/))
    assert.equal(existsSync(at('restored')), false)
  })

  it('refuses a backup whose schema was damaged before its checksum was taken', async () => {
    const [file, manifest] = [join(at('backup'), 'journal.db'), join(at('backup'), 'backup.json')]
    const bytes = Buffer.from(
      readFileSync(file, 'latin1').replaceAll('entries_hash', 'Xntries_hash'),
      'latin1',
    )
    writeFileSync(file, bytes)
    const sha256 = createHash('sha256').update(bytes).digest('hex')
    writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), sha256 }))
    await assert.rejects(restore(), refusal('JournalCorrupt', /is damaged: no such column/))
    assert.equal(existsSync(at('restored')), false)
  })

  slowTest('refuses a backup that lacks a part', async () => {
    writeFileSync(join(at('backup'), 'high-water'), 'torn')
    await assert.rejects(restore(), refusal('JournalTruncated', /damaged/))
    rmSync(join(at('backup'), 'high-water'))
    await assert.rejects(restore(), refusal('JournalTruncated', /missing/))
    rmSync(join(at('backup'), 'backup.json'))
    await assert.rejects(restore(), refusal('JournalMissing', /no backup/))
    assert.deepEqual(readdirSync(root), ['backup'])
  })

  it('refuses a directory that is not empty, or that a runtime holds', async () => {
    mkdirSync(at('restored'))
    writeFileSync(join(at('restored'), 'mine'), '')
    await assert.rejects(restore(), refusal('DirectoryNotEmpty', /mine/))
    const running = openForTest(at('running'))
    await assert.rejects(restoreJournal(at('backup'), at('running')), refusal('DirectoryHeld', /a test/))
    running.close()
    await assert.rejects(restoreJournal(at('backup'), at('running')), refusal('DirectoryNotEmpty', /running/))
  })

  slowTest('into an empty directory succeeds; a second restore is refused', async () => {
    mkdirSync(at('restored'))
    await restore()
    await assert.rejects(restore(), refusal('DirectoryNotEmpty', /restored/))
    assert.equal(everything(at('restored')).chain, 40)
  })

  slowTest('names the leftover directory of a killed restore', async () => {
    mkdirSync(at('restored.unfinished'))
    await assert.rejects(restore(), refusal('DirectoryNotEmpty', /restored\.unfinished/))
  })
})
