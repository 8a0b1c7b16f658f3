/** Checkpoints of journals: a journal restored from a checkpoint behaves like the original, and damaged checkpoints are refused. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { inflateRawSync } from 'node:zlib'
import * as fc from 'fast-check'
import type { CheckpointMetadata } from '#actors/ports/checkpoint.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { Connection } from '#journal/files/database.ts'
import { CheckpointFiles } from '#journal/index.ts'
import { schemaVersion } from '#journal/sqlite/tables/schema.ts'
import { runs } from '#test/support/effort.ts'
import { type Applied, CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { flipByte, flipEvery, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { refusal } from '#test/support/journal-refusal.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { pendingWorkAddresses } from '#test/support/pending-work-pages.ts'
import { untilEqual } from '#test/support/until.ts'

const ADDRESSES = ['order/1', 'order/2', 'order/2/pay', 'stock/c', 'z/9']

const files = new CheckpointFiles()
let root = ''
let remove = () => {}
const at = (name: string) => join(root, name)

beforeEach(() => {
  const directory = temporaryDirectory()
  root = directory.path
  remove = directory.remove
})
afterEach(() => remove())

const logAt = (sequence: number) => ({ incarnation: 1, sequence, hash: `h${sequence}` })
const taken = (sequence: number) => [{ inbox: 'commands', sequence, hash: `c${sequence}` }] as const

/** The journal of a member and an in-memory model, which receive the same commits. */
class ActorInstance {
  readonly maker = new CommitMaker()
  readonly model = new MemoryJournal()
  journal = openForTest(at('data'), { durability: 'normal' })

  async commit(applied: readonly Applied[], isLetter = false): Promise<void> {
    const position = this.maker.position + 1
    const command = {
      kind: 'message',
      commandId: `p-${position}`,
      target: 'order/1',
      event: { type: 'GO' },
    } as const
    const letter = { position, at: T0, command, error: { name: 'E', message: 'm' } }
    const commit = {
      ...this.maker.make(applied, { pending: [command], letters: isLetter ? [letter] : [] }),
      taken: taken(position),
    }
    for (const one of [this.model, this.journal]) await one.append(commit, logAt(position))
  }

  /** Replaces the journal with one restored from its own checkpoint. */
  async throughCheckpoint(name: string, withHistory = true): Promise<CheckpointMetadata> {
    const facts = await files.pack(this.#directory, at(`${name}.checkpoint`), { withHistory })
    // The file lies in a member's data directory, which other users may be able to enter.
    if (process.platform !== 'win32') assert.equal(statSync(at(`${name}.checkpoint`)).mode & 0o077, 0)
    this.journal.close()
    this.#directory = at(name)
    mkdirSync(this.#directory)
    await files.unpack(at(`${name}.checkpoint`), facts, this.#directory)
    this.journal = openForTest(this.#directory, { durability: 'normal' })
    return facts
  }

  #directory = at('data')
}

/** Asserts that journal and model answer all queries alike, except for history from before the checkpoint. */
function assertGoesOn(journal: Journal, model: Journal): void {
  const same = (ask: (one: Journal) => unknown) => assert.deepStrictEqual(ask(journal), ask(model))
  same(one => one.position)
  same(one => one.logPosition)
  same(one => one.taken())
  same(one => one.losses())
  same(one => one.lastRemovals())
  same(one => one.pending())
  same(one => one.deadLetters(undefined, 100))
  same(one => one.counts())
  same(one => one.list({ limit: 100 }))
  same(one => pendingWorkAddresses(one))
  for (const kind of ['timer', 'retry'] as const) same(one => one.due(kind, T0 + 5, 100))
  for (const address of ADDRESSES) {
    same(one => one.read(address))
    assert.deepStrictEqual(
      journal.entries(address, 0, 1_000),
      model.entries(address, 0, 1_000).filter(one => one.position >= journal.historyFrom),
    )
    const { seq } = model.read(address)?.record ?? { seq: 0 }
    assert.deepStrictEqual(journal.recordAt(address, seq), model.recordAt(address, seq))
  }
}

const applied: fc.Arbitrary<Applied> = fc
  .record({
    address: fc.constantFrom(...ADDRESSES),
    index: fc.record({
      value: fc.constantFrom('a', { a: 'b' }),
      tags: fc.subarray(['x', 'y']),
      timerDueAt: fc.option(fc.integer({ min: T0, max: T0 + 5 }), { nil: undefined }),
      hasWork: fc.boolean(),
    }),
    status: fc.constantFrom('active' as const, 'done' as const),
    persistSnapshot: fc.boolean(),
  })
  .map(({ status, ...rest }) => ({ ...rest, record: { status } }))

const steps = fc.array(
  fc.oneof(
    {
      weight: 6,
      arbitrary: fc.tuple(fc.constant('commit' as const), fc.array(applied, { maxLength: 4 }), fc.boolean()),
    },
    { weight: 2, arbitrary: fc.tuple(fc.constant('settle' as const)) },
    { weight: 2, arbitrary: fc.tuple(fc.constant('checkpoint' as const), fc.boolean()) },
  ),
  { maxLength: 20 },
)

describe('a checkpoint', () => {
  it('restores to a journal that behaves like the original, at any position', async () => {
    let run = 0
    await fc.assert(
      fc.property(steps, async steps => {
        const directory = temporaryDirectory()
        root = directory.path
        const instance = new ActorInstance()
        try {
          await instance.commit([{ address: 'order/1' }])
          for (const step of steps) {
            if (step[0] === 'commit') await instance.commit(step[1], step[2])
            else if (step[0] === 'settle') instance.journal.materialize()
            else {
              const { historyFrom } = instance.journal
              const facts = await instance.throughCheckpoint(`checkpoint-${run++}`, step[1])
              if (step[1]) assert.equal(facts.historyFrom, historyFrom)
              assert.equal(facts.historyFrom, instance.journal.historyFrom)
              assert.deepEqual(facts.log, instance.model.logPosition)
            }
            assertGoesOn(instance.journal, instance.model)
            assert.equal(instance.journal.verifyChain(), instance.model.position)
          }
        } finally {
          instance.journal.close()
          directory.remove()
        }
      }),
      { numRuns: runs(15) },
    )
  })

  it('may omit the materialized history, and reports where the history begins', async () => {
    const instance = new ActorInstance()
    for (let n = 0; n < 10; n++) await instance.commit([{ address: 'order/1' }])
    instance.journal.materialize()
    await instance.throughCheckpoint('first', false)
    assert.deepEqual([instance.journal.historyFrom, instance.journal.entries('order/1', 0, 100)], [11, []])
    await instance.commit([{ address: 'order/1' }])
    // Later entries can be folded onto the record from the checkpoint, before and after they are materialized.
    for (let round = 0; round < 2; round++) {
      assert.deepEqual(
        instance.journal.entries('order/1', 0, 100).map(one => one.seq),
        [11],
      )
      assert.equal(instance.journal.recordAt('order/1', 10)?.seq, 10)
      assert.equal(instance.journal.recordAt('order/1', 9), undefined)
      instance.journal.materialize()
    }
    instance.journal.close()
  })

  it('has no byte of a removed actor once the journal has deleted it, and says so until then', async () => {
    const { journal, maker } = new ActorInstance()
    const pack = async () => {
      journal.flush()
      const { hasDeletedData, entries } = await files.pack(at('data'), at('a.checkpoint'))
      const hasSecret = inflateRawSync(readFileSync(at('a.checkpoint'))).includes('order/secret')
      return { hasDeletedData, hasSecret, entries }
    }
    for (const [n, address] of ['order/secret', 'order/1'].entries())
      await journal.append(maker.make([{ address }]), logAt(n + 1))
    journal.materialize()
    const removals = { roots: ['order/secret'], bases: [], isErasure: false }
    await journal.append({ ...maker.make([]), removals }, logAt(3))
    assert.equal(journal.lastDeletion, 3)
    assert.deepEqual(await pack(), { hasDeletedData: true, hasSecret: true, entries: 2 })
    journal.materialize()
    await untilEqual(pack, { hasDeletedData: undefined, hasSecret: false, entries: 1 })
    journal.close()
  })

  it('is refused if the history is damaged', async () => {
    const instance = new ActorInstance()
    for (let n = 0; n < 3; n++) await instance.commit([{ address: 'order/1' }])
    instance.journal.materialize()
    instance.journal.close()
    {
      using db = new Connection(join(at('data'), 'journal.db'))
      db.exec('UPDATE segment_entries SET bytes = zeroblob(length(bytes)) WHERE number = 1')
    }
    await assert.rejects(files.pack(at('data'), at('a.checkpoint')), refusal('JournalCorrupt', /./))
  })

  it('is consistent as of one commit while a writer thread keeps appending', async () => {
    const journal = openForTest(at('busy'), { durability: 'normal', ownThread: true })
    const maker = new CommitMaker()
    const append = (n: number) => journal.append(maker.make([{ address: `order/${n}` }]), logAt(n))
    for (let n = 1; n <= 50; n++) await append(n)
    journal.flush()
    const packed = files.pack(at('busy'), at('busy.checkpoint'))
    for (let n = 51; n <= 150; n++) await append(n)
    const facts = await packed
    journal.close()
    mkdirSync(at('new'))
    await files.unpack(at('busy.checkpoint'), facts, at('new'))
    const copy = openForTest(at('new'))
    assert.ok(facts.position >= 50 && facts.position <= 150, String(facts.position))
    assert.deepEqual(
      [copy.position, copy.logPosition?.sequence, copy.count({}), copy.verifyChain()],
      [facts.position, facts.position, facts.position, facts.position],
    )
    copy.close()
  })

  it('completes when rest() is called meanwhile, and a new thread makes the next one', async () => {
    const instance = new ActorInstance()
    await instance.commit([{ address: 'order/1' }])
    const packed = files.pack(at('data'), at('first.checkpoint'))
    files.stopIfIdle()
    const first = await packed
    files.stopIfIdle()
    assert.deepEqual(await files.pack(at('data'), at('second.checkpoint')), first)
    instance.journal.close()
  })

  it('is refused when its bytes are damaged or do not match its metadata', async () => {
    const instance = new ActorInstance()
    for (let n = 0; n < 50; n++) await instance.commit([{ address: `order/${n}` }])
    const file = at('good.checkpoint')
    const facts = await files.pack(at('data'), file)
    instance.journal.close()
    const whole = readFileSync(file)
    const refused = async (what: string, given: CheckpointMetadata = facts) => {
      mkdirSync(at(what))
      await assert.rejects(
        files.unpack(at('bad.checkpoint'), given, at(what)),
        refusal('JournalCorrupt', /the checkpoint is damaged/),
      )
    }
    for (const offset of [3, Math.floor(whole.length / 2), whole.length - 16]) {
      writeFileSync(at('bad.checkpoint'), whole)
      // One changed bit may only make a run of zeros refer to other zeros.
      for (let next = 0; next < 16; next++) flipByte(at('bad.checkpoint'), offset + next)
      await refused(`byte-${offset}`)
    }
    writeFileSync(at('bad.checkpoint'), whole)
    truncateSync(at('bad.checkpoint'), whole.length - 100)
    await refused('short')
    writeFileSync(at('bad.checkpoint'), whole)
    await refused('position', { ...facts, position: facts.position + 1 })
    await refused('chain', { ...facts, chain: '00'.repeat(32) })
    await refused('sequence', { ...facts, log: logAt(3) })
    await refused('larger', { ...facts, journalBytes: 4_096 })
    assert.ok(statSync(join(at('larger'), 'journal.db')).size <= 2 * 65_536)
  })

  it('from a later release is refused as too new', async () => {
    const instance = new ActorInstance()
    await instance.commit([{ address: 'order/1' }])
    instance.journal.close()
    const made = await files.pack(at('data'), at('good.checkpoint'))
    await assert.rejects(
      files.unpack(at('good.checkpoint'), { ...made, schema: schemaVersion + 1 }, at('data')),
      refusal('JournalTooNew', /supports schemas up to/),
    )
  })

  it('is refused for a damaged record or a journal outside a cluster, and leaves no file', async () => {
    const instance = new ActorInstance()
    await instance.commit([{ address: 'order/1', record: { state: Buffer.from('here it stands') } }])
    instance.journal.materialize()
    instance.journal.close()
    flipEvery(join(at('data'), 'journal.db'), Buffer.from('here it stands'))
    await assert.rejects(
      files.pack(at('data'), at('a.checkpoint')),
      refusal('JournalCorrupt', /order\/1 is damaged/),
    )
    const alone = openForTest(at('alone'))
    await alone.append(new CommitMaker().make([{ address: 'order/1' }]))
    await assert.rejects(
      files.pack(at('alone'), at('a.checkpoint')),
      refusal('JournalCorrupt', /never in a cluster/),
    )
    alone.close()
    assert.deepEqual([existsSync(at('a.checkpoint')), existsSync(at('a.checkpoint.db'))], [false, false])
  })
})
