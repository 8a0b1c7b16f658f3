/** What was charged before a price change. It has runtimes of its own, as in settle.ts. */
import type { TestContext } from 'node:test'
import { setup } from 'xstate'
import { activity, defineMachine, defineWorkflow, step } from '#runtime/index.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { restoreAndResume } from '#test/support/restores.ts'

/** The gateway never responds for the customer `canceled`. */
function gateway({ actor, signal }: { actor: { key: string }; signal: AbortSignal }): Promise<string> {
  if (actor.key !== 'canceled') return Promise.resolve('receipt')
  return new Promise(resolve => signal.addEventListener('abort', () => resolve('too late')))
}

function pricedAt(cents: number, version: string) {
  const machine = setup({ actors: { charge: activity(gateway) } }).createMachine({
    initial: 'renewing',
    states: {
      renewing: {
        invoke: { src: 'charge', input: () => ({ cents }), onDone: 'ended' },
        on: { CANCEL: 'ended' },
      },
      ended: { type: 'final' },
    },
  })
  const renewal = defineWorkflow({
    type: 'renewal',
    version,
    *run() {
      yield* step('charge', gateway, { input: { cents } })
    },
  })
  return [defineMachine({ type: 'plan', version, machine }), renewal] as const
}

export async function pastCallTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  if (isCluster) return
  const [plan, renewal] = pricedAt(900, '1')
  const fixture = await BackupFixture.open(t, [plan, renewal])
  const first = await fixture.start('data')
  for (const key of ['paid', 'canceled']) {
    await first.actor(plan, key).start()
    await first.actor(renewal, key).start()
  }
  await first.actor(plan, 'canceled').send({ type: 'CANCEL' })
  await first.actor(renewal, 'canceled').cancel('by the customer')
  await first.actor(plan, 'paid').output()
  await first.actor(renewal, 'paid').output()
  await first.backup(fixture.path('backup'))
  await fixture.stopAll()
  await restoreAndResume(fixture.path('backup'), fixture.path('restored'))

  for (const [name, directory, version] of [
    ['a price change', 'data', '1'],
    ['the removal of their version', 'data', '2'],
    ['a restore', 'restored', '2'],
  ] as const)
    await t.test(`paid and canceled calls show their amount after ${name}`, async t => {
      const runtime = await fixture.start(directory, { actors: pricedAt(1_200, version) })
      t.after(() => fixture.stopAll())
      const origin = await serve(t, runtime.console)
      await using context = await browser.newContext()
      for (const address of ['plan/paid', 'renewal/paid', 'renewal/canceled', 'plan/canceled']) {
        const tab = await Tab.open(t, context, `${origin}/admin/console#/actors/${address}`)
        await tab.click(tab.page.getByRole('option').filter({ hasText: 'charge' }))
        await tab.shows(/cents\W+900/)
        if (directory === 'restored' && address === 'plan/canceled') await tab.check('past-call')
      }
    })
}
