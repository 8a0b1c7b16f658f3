/** The commands that a restore leaves in a data directory are applied once, also if the first start is interrupted. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { journalFiles } from '#journal/index.ts'
import type { SavedCommand } from '#runtime/hosts/backup/backup-format.ts'
import { applyRestoredCommands } from '#runtime/hosts/backup/restored-commands.ts'
import { writeValues } from '#runtime/hosts/backup/value-file.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { add, itemsOf, list, OWNER } from '#test/support/outbox-actors.ts'

async function setUp(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  const runtimes: EmbeddedRuntime[] = []
  t.after(() => Promise.allSettled(runtimes.map(runtime => runtime.stop())).finally(remove))
  const file = journalFiles(path).commands
  return {
    path,
    file,
    async start(): Promise<EmbeddedRuntime> {
      const logger = { warn() {}, error() {} }
      runtimes.push((await createRuntime({ actors: [list], path, logger })) as EmbeddedRuntime)
      return runtimes.at(-1)!
    },
    /** Writes the file with one command for each item, which is also the command's id. */
    saveCommands: (...items: string[]) =>
      writeValues<SavedCommand>(file, async writer => {
        for (const item of items) {
          const start = { input: OWNER }
          writer.write({
            command: { kind: 'message', commandId: item, target: 'list/a', event: add(item), start },
          })
        }
      }),
  }
}

test('a start continues after the restored commands that an earlier start has committed', async t => {
  const { start, saveCommands } = await setUp(t)
  await (await start()).stop()
  await saveCommands('first')
  await (await start()).stop()
  // A kill leaves the file behind. Its first command gets another id here, as if the actor had forgotten that id.
  await saveCommands('first again', 'second')
  assert.deepEqual(await itemsOf(await start(), 'a'), ['first', 'second'])
})

test('restored commands stay in their file if their commit fails', async t => {
  const { path, file, start, saveCommands } = await setUp(t)
  const runtime = await start()
  await saveCommands('first')
  t.mock.method(runtime.shard.journal, 'append', () => Promise.reject(new Error('the disk has failed')))
  await assert.rejects(applyRestoredCommands(path, runtime), /could not be committed/)
  assert.ok(existsSync(file))
})
