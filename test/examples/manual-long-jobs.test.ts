/** Runs the recipes for long jobs, and the manual's parent that follows its child's state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AnyStateMachine } from 'xstate'
import type { ActorDefinition } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { importPage, type PageMachine, type PageWorkflow } from '#test/support/import-page.ts'

const page = await importPage<
  Record<'report' | 'onboarding' | 'campaign', PageWorkflow> & {
    migration: ActorDefinition<AnyStateMachine, { percent(): number }>
    offer: ActorDefinition<AnyStateMachine, { leftMs(): number }>
    vendor: { urlOf(report: string): Promise<string | undefined> }
    archive: { copy(page: number): unknown }
    newsletter: { send(key: string): unknown }
  }
>('docs/guides/recipes.md')

test('a vendor is polled less and less often, until it has the result', async () => {
  await using runtime = await createTestRuntime({ actors: [page.report] })
  let requestCount = 0
  page.vendor.urlOf = async () => (++requestCount === 5 ? 'the url' : undefined)
  const report = runtime.actor(page.report, 'r')
  await report.start(undefined)
  await runtime.advance('149s')
  assert.equal(requestCount, 4)
  await runtime.advance('1s')
  assert.equal(await report.output(), 'the url')
})

test("the selector shows a job's progress", async () => {
  await using runtime = await createTestRuntime({ actors: [page.migration] })
  const migration = runtime.actor(page.migration, 'm')
  const seen: number[] = []
  page.archive.copy = async () => void seen.push(await migration.select('percent'))
  await migration.start(4)
  await migration.output()
  assert.deepEqual([...seen, await migration.select('percent')], [0, 25, 50, 75, 100])
})

test('a run ends at its deadline, unless its work ends first', async () => {
  await using runtime = await createTestRuntime({ actors: [page.onboarding] })
  const [quick, slow] = [runtime.actor(page.onboarding, 'quick'), runtime.actor(page.onboarding, 'slow')]
  for (const run of [quick, slow]) await run.start(undefined)
  await runtime.advance('6d')
  for (const run of [quick, slow]) await run.send({ type: 'SIGNED' })
  await quick.send({ type: 'VERIFIED' })
  await runtime.advance('1d')
  assert.equal((await slow.getSnapshot())?.output, 'expired')
  assert.equal(await quick.output(), 'welcome')
})

test('a job that is started now works at its time', async () => {
  await using runtime = await createTestRuntime({ actors: [page.campaign], now: '2027-03-01T09:00:00Z' })
  let sentCount = 0
  page.newsletter.send = () => void sentCount++
  await runtime.actor(page.campaign, 'c').start(new Date('2027-03-02T09:00:00Z'))
  await runtime.advance('23h')
  assert.equal(sentCount, 0)
  await runtime.advance('1h')
  assert.equal(sentCount, 1)
})

test('the time that is left agrees with the timer', async () => {
  await using runtime = await createTestRuntime({ actors: [page.offer] })
  const offer = runtime.actor(page.offer, 'o')
  await offer.start(undefined)
  await runtime.advance('14m')
  assert.deepEqual([await offer.select('leftMs'), (await offer.getSnapshot())?.value], [60_000, 'open'])
  await runtime.advance('1m')
  assert.deepEqual([await offer.select('leftMs'), (await offer.getSnapshot())?.value], [0, 'expired'])
})

test("a parent follows its child's state with onSnapshot", async () => {
  const { packing, shipment } =
    await importPage<Record<'packing' | 'shipment', PageMachine>>('docs/guides/children.md')
  await using runtime = await createTestRuntime({ actors: [shipment] })
  const parent = runtime.actor(shipment, 's')
  await parent.start(undefined)
  await runtime.advance(0)
  assert.equal((await parent.getSnapshot())?.context.packingState, 'open')
  assert.equal((await parent.child(packing, 'packing').getSnapshot())?.value, 'open')
  await parent.child(packing, 'packing').send({ type: 'PACKED' })
  await runtime.advance(0)
  assert.equal((await parent.getSnapshot())?.context.packingState, 'packed')
})
