/** An operator upgrades workflows, and is first told what would run again. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { connect, createRuntime } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { firstVersions, plan, startOnFirstVersions, trial } from '#test/support/versioned-plans.ts'

export async function upgradeTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  const { path, remove } = temporaryDirectory()
  await using _directory = { [Symbol.asyncDispose]: async () => remove() }
  const server = isCluster ? await startNatsServer() : undefined
  await using _server = { [Symbol.asyncDispose]: async () => server?.stop() }
  const limits = { ...memberLimits, leaveMsMax: 100 }
  const options = { path, limits, cluster: server && { servers: server.url, shards: 2 } }
  {
    await using first = await createRuntime({ ...options, actors: firstVersions() })
    await startOnFirstVersions(first)
  }
  const actors = [plan, trial]
  await using runtime = await createRuntime({ ...options, actors })
  await using client = await connect({
    authorize: () => true,
    actors,
    limits,
    ...(server ? { servers: server.url } : { path }),
  })
  await using context = await browser.newContext()
  const url = `${await serve(t, client.console)}/console`

  await t.test('see which charges an upgrade would repeat, for one actor and for a batch', async t => {
    const tab = await Tab.open(t, context, `${url}#/find?type=plan`)
    await tab.page.getByRole('heading', { name: '2 actors' }).waitFor()
    await tab.click('Run a batch')
    await tab.click('Upgrade')
    await tab.shows('charge has finished, and would run again in 2 actors')
    if (!isCluster) await tab.check('upgrade-batch')
    await tab.click('Back')
    await tab.click(tab.page.getByRole('link', { name: 'plan/ann' }))
    await tab.click('Upgrade')
    await tab.shows('charge has finished, and would run again.')
    if (!isCluster) await tab.check('upgrade')
    assert.equal(await runtime.count(plan, { version: '1' }), 2)
  })

  await t.test('upgrade a workflow by replay', async t => {
    const tab = await Tab.open(t, context, `${url}#/find?type=trial`)
    await tab.click(tab.page.getByRole('link', { name: 'trial/cleo' }))
    await tab.click('Upgrade')
    await tab.shows('none runs again')
    await tab.click(tab.page.getByRole('dialog').getByRole('button', { name: 'Upgrade' }))
    await tab.shows('The actor has the newest version')
    assert.equal((await runtime.actor(trial, 'cleo').getSnapshot())?.version, '2')
  })
}
