import { test } from 'node:test'
import { journalContract } from '#test/contracts/journal.contract.ts'
import { slow } from '#test/support/effort.ts'
import { openForTest, sharedWriterThread, temporaryDirectory } from '#test/support/journal-files.ts'

let remove = () => {}
const dispose = () => remove()

function open(options: Parameters<typeof openForTest>[1]) {
  const directory = temporaryDirectory()
  remove = directory.remove
  return openForTest(directory.path, options)
}

const writers = [
  { name: 'written by the thread that appends', writer: () => ({}) },
  { name: 'written by another thread', writer: () => ({ sharedThread: sharedWriterThread() }) },
]

// In a short run only writer-thread.test.ts covers the separate writer thread.
for (const [index, { name, writer }] of writers.entries()) {
  if (index > 0 && slow.skip) {
    test(`SqliteJournal, ${name}: the journal contract`, slow)
    continue
  }
  journalContract(`SqliteJournal, ${name}`, { open: () => open(writer()), dispose })

  // Every commit materializes a slice of the previous one, so each query sees data in all stages at once.
  journalContract(`SqliteJournal, ${name}, materializing constantly`, {
    open: () =>
      open({ ...writer(), limits: { backlogSegmentsMax: 2, materializeSliceEntriesMax: 1, walBytesMax: 1 } }),
    dispose,
  })
}
