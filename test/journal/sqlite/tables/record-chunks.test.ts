import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { openDatabase } from '#journal/files/database.ts'
import { CommitMaker, noise, remove } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

const address = 'crawl/1'

function setUp(t: TestContext, options: Parameters<typeof openForTest>[1] = {}) {
  const root = temporaryDirectory()
  const path = join(root.path, 'data')
  const journal = openForTest(path, options)
  const db = openDatabase(join(path, 'journal.db'), {})
  t.after(() => {
    db.close()
    journal.close()
    root.remove()
  })
  const maker = new CommitMaker()
  const append = (text: string, persistSnapshot = false) =>
    journal.append(
      maker.make([
        { address, record: { state: Buffer.from(text) }, index: { hasWork: true }, persistSnapshot },
      ]),
    )
  const step = (text: string, persistSnapshot = false) =>
    append(text, persistSnapshot).then(() => journal.materialize())
  const chunks = () => db.values<string>('SELECT hash FROM record_chunk')
  return { path, journal, db, append, step, chunks }
}

const textIn = (stored: { record: { state: unknown } } | undefined) =>
  Buffer.from(stored?.record.state as Uint8Array).toString()

const CONTENTS = {
  random: `${noise(400_000)}\0é`,
  'a list of similar items': Array.from({ length: 20_000 }, (_, n) => `\0task ${n} is queued`).join(),
}
for (const [name, first] of Object.entries(CONTENTS))
  test(`a change to a large record writes a small commit and few chunks: ${name}`, async t => {
    const { path, journal, db, append, step, chunks } = setUp(t)
    await step(first)
    let text = first
    for (const at of [0, 200_000, first.length]) {
      const before = chunks()
      text = text.slice(0, at) + noise(700, `${at}`) + text.slice(at)
      await append(text)
      assert.ok(db.value<number>('SELECT max(length(records)) FROM new_segment')! < 2_000)
      copyJournal(path, `${path}-${at}`)
      const crashed = openForTest(`${path}-${at}`)
      assert.ok(textIn(crashed.read(address)) === text)
      crashed.close()
      journal.materialize()
      assert.ok(before.length > 12 && chunks().filter(one => !before.includes(one)).length <= 5)
      assert.ok(db.value<number>('SELECT sum(length(bytes)) FROM record_chunk')! < text.length + 1_000)
      assert.ok([journal.read(address), journal.pendingWork().next(1)[0]].every(one => textIn(one) === text))
    }
    await step('small')
    assert.deepEqual(chunks(), [])
    await step(first)
    await remove(journal, { roots: [address] })
    journal.materialize()
    assert.deepEqual(chunks(), [])
  })

for (const damage of [
  'DELETE FROM record_chunk',
  'UPDATE record_chunk SET bytes = zeroblob(length(bytes)) WHERE rowid = 5',
  'UPDATE actor SET record = substr(record, 1, 30)',
])
  test(`damage is noticed, and the next step repairs it: ${damage}`, async t => {
    const { journal, db, step } = setUp(t, { onDamage() {} })
    await step('snapshot', true)
    await step(CONTENTS.random)
    db.exec(damage)
    assert.deepEqual([textIn(journal.read(address)), journal.read(address)?.stale?.seq], ['snapshot', 2])
    await step(`${CONTENTS.random}!`)
    assert.ok(textIn(journal.read(address)) === `${CONTENTS.random}!`)
  })
