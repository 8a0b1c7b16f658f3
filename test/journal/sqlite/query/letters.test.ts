import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

/** The total size of the maps and sets that `work` iterates over. */
function itemsScanned(work: () => void): number {
  let items = 0
  const names = ['keys', 'values', 'entries', 'forEach', Symbol.iterator]
  const methods = [Map.prototype, Set.prototype].flatMap(owner =>
    names.map(name => ({ owner, name, original: Reflect.get(owner, name) })),
  )
  for (const { owner, name, original } of methods)
    Reflect.set(owner, name, function (this: { size: number }, ...args: unknown[]) {
      items += this.size
      return original.apply(this, args)
    })
  try {
    work()
  } finally {
    for (const { owner, name, original } of methods) Reflect.set(owner, name, original)
  }
  return items
}

/** The most items scanned to look up a dead letter, in a journal that was given `letters` and has settled some. */
async function scannedToFind(letters: number): Promise<number> {
  const directory = temporaryDirectory()
  const journal = openForTest(directory.path, { limits: { backlogSegmentsMax: 6 } })
  try {
    const maker = new CommitMaker()
    const actors = Array.from({ length: 12 }, (_, index) => ({ address: `order/${index}` }))
    // The seventh commit starts materializing the first six, so dead letters and their removals span two memtables.
    for (let commit = 0; commit < 7; commit++) {
      const deadLetters = Array.from({ length: letters / 7 }, (_, index) => ({
        position: maker.position,
        at: T0,
        command: {
          kind: 'message' as const,
          commandId: `c-${commit}-${index}`,
          target: 'order/1',
          event: { type: 'GO' },
        },
        error: { name: 'E', message: 'm' },
      }))
      const gone = journal.deadLetters(undefined, letters / 14)
      await journal.append(
        maker.make(actors, {
          letters: deadLetters,
          resolvedLetters: gone.map(({ id }) => ({ id, how: 'dropped' as const })),
        }),
      )
    }
    const ids = journal.deadLetters(undefined, letters).map(one => one.id)
    assert.ok(ids.length >= letters / 2)
    return Math.max(...ids.map(id => itemsScanned(() => assert.equal(journal.deadLetter(id)?.id, id))))
  } finally {
    journal.close()
    directory.remove()
  }
}

test('looking up an unmaterialized dead letter scans no more among many than among few', async () => {
  const [few, many] = [await scannedToFind(140), await scannedToFind(1_400)]
  assert.ok(many <= few, `${few} items scanned among 140, ${many} among 1,400`)
})
