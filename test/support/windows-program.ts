/** Uses all that depends on the system's rules for files, in the directory given, and prints `done`. */
import assert from 'node:assert/strict'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { restoreJournal } from '#journal/index.ts'
import { connect, createRuntime, defineWorkflow, queryJournal } from '#runtime/index.ts'
import { noise } from './journal-commits.ts'

const note = defineWorkflow({
  type: 'note',
  version: '1',
  *run({ sleep }, text: string) {
    yield* sleep(1)
    return text.length
  },
})
const [path, backup, restored] = ['data', 'backup', 'restored'].map(name => join(process.argv[2]!, name)) as [
  string,
  string,
  string,
]
const fail = (fields: object, message?: string) => assert.fail(`${message}: ${JSON.stringify(fields)}`)
const options = { actors: [note], logger: { warn: fail, error: fail } }

const runtime = await createRuntime({ ...options, path })
await assert.rejects(createRuntime({ ...options, path }), { code: 'DirectoryHeld' })
const client = await connect({ actors: [note], path })
await client.actor(note, 'secret').start('a secret text')
// Enough for a compaction by copy.
for (let count = 0; count < 16; count++)
  await client.actor(note, `n${count}`).start(noise(400_000, `${count}`))
for (const key of ['secret', 'n15']) await client.actor(note, key).output()
await client.close()

const file = join(path, 'journal.db')
const inode = () => statSync(file, { bigint: true }).ino
// Compared after each compaction, since the second copy may get the inode of the first file.
const inodes = new Set([inode()])
await runtime.actor(note, 'secret').erase()
inodes.add(inode())
await runtime.compact()
inodes.add(inode())
assert.ok(inodes.size > 1, 'a copy has replaced the file')
await runtime.backup(backup)
assert.deepEqual(await queryJournal(path, 'SELECT count(*) AS count FROM actors'), [{ count: 16 }])
await runtime.stop()
assert.ok(!readFileSync(file).includes('a secret text'))

await restoreJournal(backup, restored)
const again = await createRuntime({ ...options, path: restored })
assert.equal(await again.actor(note, 'n15').output(), 400_000)
await again.stop()
console.log('done')
