/** Problems with a source, a queue and a consumer group. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { streamSource } from '#runtime/addons/source/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo, jetstreamOf, serverFor, streamFor } from '#test/support/nats/nats-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

async function retryUnroutable(t: TestContext, { browser, newsletter }: Fixture) {
  const { url: servers } = await serverFor(t)
  const nats = await connectionTo(t, servers)
  await streamFor(nats, { name: 'SIGNUPS', subjects: ['signups'] })
  let hasBug = true
  const signups = streamSource({
    name: 'signups',
    servers,
    stream: 'SIGNUPS',
    subjects: ['signups'],
    route(message, to) {
      if (hasBug) throw new Error('the address has no domain')
      to.actor(newsletter, message.string()).start({})
    },
  })
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [newsletter],
    sources: [signups],
    queues: { mail: { elsewhere: true } },
    logger: listeningLogger(),
    path,
  })
  const group = await runtime.consumerGroup('archive', newsletter)
  await using _consumer = group.consume(() => Promise.reject(new Error('the archive is down')), {
    retry: { initialMs: NEVER_MS, maxMs: NEVER_MS },
  })
  const signUp = async (name: string, letters: number) => {
    await jetstreamOf(nats).publish('signups', name)
    await untilEqual(async () => (await runtime.problems())[0]?.count, letters)
  }
  await signUp('ann', 1)
  await signUp('bob', 2)

  await using context = await browser.newContext()
  const tab = await Tab.open(t, context, `${await serve(t, runtime.console)}/#/problems`)
  await tab.shows(/^Live$/)
  await tab.click('Retry all')
  await tab.shows('Retry 2 dead letters?')
  await signUp('cleo', 3)
  hasBug = false
  await tab.click('Retry')
  await tab.shows('Finished: 1 applied')
  await untilEqual(() => runtime.count(newsletter), 2)
  assert.equal((await runtime.problems())[0]?.count, 1)

  await tab.shows(/The consumer group .*archive/)
  await tab.shows(/queue.*mail/)
  await tab.check('problems-surroundings')
  await tab.click('System')
  await tab.page
    .getByRole('table', { name: 'Sources' })
    .getByRole('row', { name: /signups/ })
    .waitFor()
  await tab.check('system-sources')
}

export async function surroundingTasks(t: TestContext, fixture: Fixture): Promise<void> {
  if (fixture.isCluster) return
  await t.test("'Retry all' leaves a source's later dead letter", test => retryUnroutable(test, fixture))
}
