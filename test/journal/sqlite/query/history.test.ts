import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { CommitMaker, prune } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

describe('pruning', () => {
  let directory: ReturnType<typeof temporaryDirectory>
  beforeEach(() => {
    directory = temporaryDirectory()
  })
  afterEach(() => directory.remove())

  it('deletes commits that have no entries left, and the chain still verifies', async () => {
    const journal = openForTest(directory.path)
    const maker = new CommitMaker()
    for (let seq = 1; seq <= 9; seq++)
      await journal.append(
        maker.make([
          { address: 'order/1', persistSnapshot: seq === 6 || seq === 8 },
          ...(seq === 3 ? [{ address: 'order/other' }] : []),
        ]),
      )
    await prune(journal, 'order/1', 5)
    journal.materialize()
    const kept = [...journal.commits(0)].map(commit => commit.first)
    // The commit at position 3 holds another actor's entry too.
    assert.deepEqual(kept, [3, 7, 8, 9, 10, 11])
    assert.equal(journal.entries('order/other', 0, 10).length, 1)
    assert.equal(journal.verifyChain(), 10)
    journal.close()
    const again = openForTest(directory.path)
    assert.equal(again.verifyChain(), 10)
    assert.deepEqual(
      again.entries('order/1', 0, 100).map(entry => entry.seq),
      [6, 7, 8, 9],
    )
    again.close()
  })

  it('handles a history of any length', async () => {
    const journal = openForTest(directory.path)
    const maker = new CommitMaker()
    // More pages of entries than one round of pruning handles, materialized a few entries at a time.
    for (let round = 0; round < 150; round++) {
      await journal.append(
        maker.make([{ address: 'order/1', persistSnapshot: round >= 98 }, { address: 'order/1' }]),
      )
      journal.materialize()
    }
    await prune(journal, 'order/1', 297)
    journal.materialize()
    assert.deepEqual(
      journal.entries('order/1', 0, 100).map(entry => entry.seq),
      [298, 299, 300],
    )
    journal.close()
  })
})
