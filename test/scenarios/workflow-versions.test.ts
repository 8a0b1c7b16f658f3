/** Waiting workflows get a second version: what `verify` and the preview say, and the ways that repeat no step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type AnyDefinition, connect, type Runtime } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { charged, firstVersions, plan, startOnFirstVersions, trial } from '#test/support/versioned-plans.ts'
import { perdure } from './cli/terminal.ts'

const module = fileURLToPath(new URL('../support/versioned-plans.ts', import.meta.url))
const limits = { ...memberLimits, leaveMsMax: 100 }

for (const mode of ['embedded', 'cluster'])
  test(`workflows reach a new version without a second charge: ${mode}`, async t => {
    const { path, remove } = temporaryDirectory()
    const server = mode === 'cluster' ? await startNatsServer() : undefined
    let runtime: Runtime | undefined
    t.after(async () => {
      await runtime?.stop()
      await server?.stop()
      remove()
    })
    const deploy = async (actors: readonly AnyDefinition[]): Promise<Runtime> => {
      await runtime?.stop()
      const cluster = server && { cluster: { servers: server.url, shards: 2 } }
      runtime = await startRuntime({ actors, path, limits, ...cluster })
      return runtime
    }
    await startOnFirstVersions(await deploy(firstVersions()))
    charged.length = 0
    if (server === undefined) {
      const { code, stdout } = await perdure(path, 'verify', path, '--actors', module)
      assert.equal(code, 0)
      assert.match(
        stdout,
        /2 ready.*\n {2}charge has finished and would run again in 2 of them, such as plan\/ann/,
      )
      assert.match(
        stdout,
        /trial from 1 to 2 by replay: 1 ready, 0 busy, 1 refused\n.*trial\/Dan.*another input/,
      )
    }
    const actors = [plan, trial]
    await deploy(actors)
    {
      await using client = await connect({ actors, limits, ...(server ? { servers: server.url } : { path }) })
      await client.actor(plan, 'ann').ask({ type: 'MONTH_ENDS' }, { until: '#MONTH_ENDS' })
      assert.equal((await client.actor(trial, 'cleo').upgrade()).snapshot.version, '2')
      await assert.rejects(client.actor(trial, 'Dan').upgrade(), /gives the step 'charge' another input/)
    }
    const restarted = await deploy(actors)
    const ann = restarted.actor(plan, 'ann')
    await ann.ask({ type: 'MONTH_ENDS' }, { until: '#MONTH_ENDS' })
    await restarted.actor(trial, 'cleo').send({ type: 'MONTH_ENDS' })
    assert.equal(await restarted.actor(trial, 'cleo').output(), 'ended by v2')
    assert.deepEqual(charged, ['ann 2 v2', 'ann 3 v2'])
    const versions = await Promise.all(
      [2, 3, 4].map(async atSeq => (await ann.getSnapshot({ atSeq }))?.version),
    )
    assert.deepEqual(versions, ['1', '2', '2'])
    assert.equal(await restarted.count(plan, { version: '1' }), 1)
  })
