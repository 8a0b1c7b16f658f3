import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { copyDigest } from '#runtime/hosts/member/shards/copy-digest.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

/** A journal whose commits have two entries each. */
async function journalOf(commits: number, change: (n: number) => string = () => 'SAME') {
  const journal = new MemoryJournal()
  const maker = new CommitMaker()
  for (let n = 0; n < commits; n++)
    await journal.append(
      maker.make([
        { address: `order/${n % 3}`, event: { type: change(n), n } },
        { address: 'order/all', event: { type: 'SAME', n } },
      ]),
    )
  return journal
}

suite('the digest of a range of a journal copy', () => {
  test('is equal for two copies, even if one is further ahead', async () => {
    const [owner, standby] = [await journalOf(10), await journalOf(6)]
    const stretch = { after: 4, to: standby.position }
    const [one, other] = [copyDigest(owner, stretch), copyDigest(standby, stretch)]
    assert.deepEqual([one.entries, one.digest], [8, other.digest])
    // Actors that changed after the range are compared only by their entries.
    assert.deepEqual(one.records, {})
    assert.deepEqual(Object.keys(other.records).sort(), ['order/0', 'order/1', 'order/2', 'order/all'])
  })

  test('differs exactly when an entry in the range differs', async () => {
    const plain = await journalOf(6)
    const odd = await journalOf(6, n => (n === 3 ? 'ODD' : 'SAME'))
    const digests = (after: number, to: number) =>
      [plain, odd].map(journal => copyDigest(journal, { after, to }).digest)
    const [one, other] = digests(0, 12)
    assert.notEqual(one, other)
    const [before, alike] = digests(0, 6)
    assert.equal(before, alike)
    const [behind, alsoAlike] = digests(8, 12)
    assert.equal(behind, alsoAlike)
  })

  test('detects a differing record even if the entries are equal', async () => {
    const [one, other] = [await journalOf(6), await journalOf(6)]
    const spoilt: Parameters<typeof copyDigest>[0] = {
      commits: after => other.commits(after),
      read: address => {
        const stored = other.read(address)
        return stored && { record: { ...stored.record, state: new Uint8Array([1]) } }
      },
    }
    const stretch = { after: 0, to: 12 }
    const [good, bad] = [copyDigest(one, stretch), copyDigest(spoilt, stretch)]
    assert.equal(good.digest, bad.digest)
    assert.deepEqual(Object.keys(good.records), Object.keys(bad.records))
    for (const [address, digest] of Object.entries(good.records))
      assert.notEqual(digest, bad.records[address])
  })
})
