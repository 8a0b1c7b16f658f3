/** What Temporal's samples about activities and workers do, in Perdure's terms. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type ActivityArguments, activity, createWorker, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { ownServices } from '#test/support/own-services.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'

test("a queue for one worker's machine: a file is processed where it was downloaded", async t => {
  type Machine = { host: string; disk: Map<string, string> }
  const download = activity(
    async ({ input: url, services }: ActivityArguments<string>) => {
      const { host, disk } = services as object as Machine
      disk.set(url, `bytes of ${url}`)
      return { host, file: url }
    },
    { queue: 'downloads' },
  )
  const read = activity(
    async ({ input, services }: ActivityArguments<{ host: string; file: string }>) =>
      (services as object as Machine).disk.get(input.file),
    { queue: input => input.host },
  )
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors: { download, read },
    *run({ download, read }, url: string) {
      return yield* read(yield* download(url))
    },
  })

  const path = mkdtempSync(join(tmpdir(), 'perdure-samples-'))
  const logger = listeningLogger()
  const common = { path, logger, limits: { ...testLimits, queueRefreshMs: 50 } }
  const runtime = await createRuntime({ ...common, actors: [job], queues: 'elsewhere' })
  const workers = await Promise.all(
    ['a', 'b'].flatMap(host => {
      const own = {
        ...common,
        services: ownServices({ host, disk: new Map() }),
        concurrency: 1,
        leaseMs: TIMEOUT_MS,
      }
      return [
        createWorker({ ...own, queue: 'downloads', activities: { download } }),
        createWorker({ ...own, queue: host, activities: { read } }),
      ]
    }),
  )
  t.after(async () => {
    await Promise.all(workers.map(worker => worker.stop()))
    await runtime.stop()
    rmSync(path, { recursive: true })
  })
  const urls = ['u1', 'u2', 'u3', 'u4']
  await Promise.all(urls.map(url => runtime.actor(job, url).start(url)))
  const outputs = await Promise.all(urls.map(url => runtime.actor(job, url).output()))
  assert.deepEqual([outputs, logger.logged], [urls.map(url => `bytes of ${url}`), []])
})

const greet = activity(async ({ input, services }: ActivityArguments<string>) =>
  (services as object as { greeting(name: string): string }).greeting(input),
)
const greeter = defineWorkflow({
  type: 'greeter',
  version: '1',
  actors: { greet },
  *run({ greet }, name: string) {
    return yield* greet(name)
  },
})

test('dependency injection: one definition runs with the services of each runtime', async () => {
  for (const word of ['Hello', 'Hola']) {
    const services = ownServices({ greeting: (name: string) => `${word}, ${name}` })
    await using runtime = await createTestRuntime({ actors: [greeter], services })
    await runtime.actor(greeter, 'g').start('Ann')
    assert.equal(await runtime.actor(greeter, 'g').output(), `${word}, Ann`)
  }
})

test('an interceptor: each attempt runs in a context that deeper code can read', async () => {
  const current = new AsyncLocalStorage<string>()
  await using runtime = await createTestRuntime({
    actors: [greeter],
    services: ownServices({ greeting: (name: string) => `${name} in ${current.getStore()}` }),
    aroundActivity: ({ actor, activity, attempt }, next) =>
      current.run(`${actor.id} ${activity} ${attempt}`, next),
  })
  await runtime.actor(greeter, 'g').start('Ann')
  assert.equal(await runtime.actor(greeter, 'g').output(), 'Ann in greeter/g greet 1')
})
