/** A SQL tool has a write transaction open on a journal, for longer than SQLite waits. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { activity, type Client, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { shelf } from '#test/support/blob-actors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const LOCKED = /another program has a write transaction open on .*journal\.db/

/** Resolves with a function that ends the transaction. */
async function lock(t: TestContext, directory: string): Promise<() => Promise<unknown>> {
  const program = `const db = require(process.argv[1])(process.argv[2]).exec('BEGIN IMMEDIATE')
    process.stdin.on('end', () => db.close()).resume()
    console.log('open')`
  const sqlite = createRequire(import.meta.url).resolve('better-sqlite3')
  const tool = spawn(process.execPath, ['-e', program, sqlite, join(directory, 'journal.db')])
  t.after(() => tool.kill())
  await once(tool.stdout, 'data')
  return () => {
    tool.stdin.end()
    return once(tool, 'exit')
  }
}

function readiness(client: Client, expected: RegExp): Promise<unknown> {
  return until(async () => {
    const response = await client.fetch(new Request('http://localhost/readyz'))
    return expected.exec(`${response.status} ${await response.text()}`) ?? undefined
  })
}

function payments() {
  const attempts: ((result: string) => void)[] = []
  const pay = activity(() => new Promise<string>(end => attempts.push(end)), { once: true, attemptMs: '1h' })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay },
    *run({ pay }) {
      return yield* pay()
    },
  })
  return { order, attempts }
}

function embedded(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const { order, attempts } = payments()
  const logged: string[] = []
  const log = (facts: object, message: string) => void logged.push(`${message} ${JSON.stringify(facts)}`)
  const limits = { ...testLimits, stopMsMax: 100 }
  const start = () =>
    createRuntime({ actors: [order, shelf], path, limits, logger: { warn: log, error: log } })
  return { path, order, attempts, logged, start }
}

suite('a locked journal', { concurrency: true }, () => {
  test('a runtime waits, says why, serves reads, and then stores all that has waited', async t => {
    const { path, order, attempts, logged, start } = embedded(t)
    await using runtime = await start()
    await runtime.actor(order, 'o').start()
    const end = await until(() => attempts[0])
    const unlock = await lock(t, path)
    end('paid')
    const sent = runtime.actor(shelf, 'a').start({ item: new Blob(['waited']) })
    await readiness(runtime, /^503/)
    assert.equal((await runtime.actor(order, 'o').getSnapshot())?.status, 'active')
    await unlock()
    assert.deepEqual([await runtime.actor(order, 'o').output(), attempts.length], ['paid', 1])
    assert.equal(await (await sent).snapshot.context.item?.text(), 'waited')
    await readiness(runtime, /^200/)
    assert.equal(logged.filter(line => LOCKED.test(line)).length, 1)
    assert.match(logged.join(), /commits can be stored again/)
  })

  test('a runtime stops meanwhile, and has lost nothing that it had acknowledged', async t => {
    const { path, logged, start } = embedded(t)
    await using first = await start()
    await first.actor(shelf, 'a').send({ type: 'NOTE', text: 'before' })
    const unlock = await lock(t, path)
    const refused = assert.rejects(first.actor(shelf, 'a').send({ type: 'NOTE', text: 'during' }))
    await readiness(first, /^503/)
    await Promise.all([first.stop(), refused])
    assert.match(logged.join('\n'), /the stop drops .*write transaction.*"actors":\["shelf\/a"\]/)
    await unlock()
    await using second = await start()
    assert.deepEqual((await second.actor(shelf, 'a').getSnapshot())?.context.log, ['before'])
  })

  test('a stop waits for the lock during its grace period, and stores the results', async t => {
    const { path, order, attempts, logged, start } = embedded(t)
    await using first = await start()
    await first.actor(order, 'o').start()
    const end = await until(() => attempts[0])
    const unlock = await lock(t, path)
    end('paid')
    await readiness(first, /^503/)
    const stopped = first.stop({ graceMs: '1h' })
    // Longer than a stop without a grace period waits.
    await sleep(6_500)
    await Promise.all([unlock(), stopped])
    await using second = await start()
    assert.deepEqual([await second.actor(order, 'o').output(), attempts.length], ['paid', 1])
    assert.doesNotMatch(logged.join(), /the stop drops/)
  })

  test('a member keeps its shard and its running steps', async t => {
    const { order, attempts } = payments()
    const fixture = await RepairFixture.open(t, [order, shelf])
    const member = await fixture.start('a')
    await member.actor(order, 'o').start()
    const end = await until(() => attempts[0])
    const unlock = await lock(t, fixture.shard('a'))
    const note = (id: string) => member.actor(shelf, 'a').send({ type: 'NOTE', text: id }, { id })
    const ids: string[] = []
    // Commits go on until the member writes its buffer.
    await until(() => {
      ids.push(`${ids.length}`)
      note(ids.at(-1)!).catch(() => {})
      return fixture.errors.find(({ facts }) => LOCKED.test(`${facts.reason}`))
    })
    await readiness(member, /^503/)
    member.shard(0)?.journal?.flush()
    await unlock()
    await readiness(member, /^200/)
    end('paid')
    assert.deepEqual([await member.actor(order, 'o').output(), attempts.length], ['paid', 1])
    await Promise.all(ids.map(note))
    assert.deepEqual((await member.actor(shelf, 'a').getSnapshot())?.context.log.toSorted(), ids.toSorted())
  })
})
