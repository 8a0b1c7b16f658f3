/** Random queries, pages and groups in one process, against a plain filter. `QUERY_SEED` chooses another seed. */
import { test } from 'node:test'
import { claim } from '#test/support/claims.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { RandomQueries } from '#test/support/random-queries.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

test('lists, pages and groups are those of a plain filter, while actors change and the runtime restarts', async t => {
  const { path, remove } = temporaryDirectory()
  const start = () => createRuntime({ actors: [claim], path, control: false })
  const queries = new RandomQueries(await start(), Number(process.env.QUERY_SEED ?? 1))
  t.after(() => queries.client.close().finally(remove))
  // A stop brings the tables up to date, so the actors are then spread over tables and memtables.
  async function restart(): Promise<string[]> {
    await queries.client.close()
    queries.client = await start()
    return []
  }
  await queries.change(900, 600)
  for (let round = 0; round < 80; round++) await queries.check(round % 20 === 3 ? restart : undefined)
})
