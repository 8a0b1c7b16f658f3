/** An operator's tasks in the view of one actor. */

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import { redactingApi } from '#runtime/core/views/redaction.ts'
import type { Fixture } from '#test/support/console/fixture.ts'
import type { Tab } from '#test/support/console/tab.ts'
import { until } from '#test/support/until.ts'

const row = ({ page }: Tab, name: RegExp) => page.getByRole('option', { name }).last()

export async function actorTasks(t: TestContext, fixture: Fixture): Promise<void> {
  await t.test('see why this order cannot be charged, and retry it now', t => retryNow(t, fixture))
  await t.test('take this order back to before its review', t => resetOrder(t, fixture))
  if (fixture.isCluster) return
  await t.test("approve the agent's refund", t => approveRefund(t, fixture))
  await t.test('send an event from a form', t => sendEvent(t, fixture))
  await t.test('terminate with a reason, and erase', t => terminate(t, fixture))
  await t.test('an open dialog does not erase the next actor with the key', t => eraseLate(t, fixture))
  await t.test('run the failed step of a workflow again', t => resetFailure(t, fixture))
  await t.test('a long history opens at its end, and a link at its entry', t => longHistory(t, fixture))
}

async function retryNow(t: TestContext, fixture: Fixture): Promise<void> {
  await fixture.failingOrders('ida', ['a-1'])
  const tab = await fixture.open(t, '#/actors/order/a-1')
  await tab.shows('the payment gateway responded with 503')
  await tab.click('Retry now')
  await tab.shows(/attempt 3 of 20 starts in \d+/)
  await tab.click(row(tab, /Activity charge/))
  await tab.shows(/at gatewayError/)
  await tab.page
    .getByRole('img', { name: /Chart of order/ })
    .or(tab.page.getByLabel(/Chart of order/))
    .first()
    .waitFor()
  if (fixture.isCluster) await tab.shows(/^, on \S/)
  else await tab.check('actor-retrying')
  const newest = await fetch(`${fixture.url}/-/api/actors/order/a-1/history?last=2`)
  assert.deepEqual(
    Object(await newest.json()).entries.map(({ seq }: { seq: number }) => seq),
    [3, 4],
  )
  fixture.failures.delete('ida')
  await tab.click('Retry now')
  await row(tab, /Activity charge\s*×3\s*, Done/).waitFor()
  await row(tab, /Operation retry.*in the console/).waitFor()
  await row(tab, /State paid\s*, Current/).waitFor()
  assert.equal(await tab.page.getByRole('option', { name: /Activity/ }).count(), 1)
}

async function resetOrder(t: TestContext, fixture: Fixture): Promise<void> {
  const order = fixture.runtime.actor(fixture.order, 'a-2')
  await order.start({ customer: 'ida', total: 900 })
  await order.ask({ type: 'APPROVE', by: 'kim' }, { until: 'paid' })
  const tab = await fixture.open(t, '#/actors/order/a-2')
  await tab.click(row(tab, /Event APPROVE/))
  await tab.shows('context.reviewer')
  await tab.page.keyboard.press('ArrowUp')
  await tab.page.keyboard.press('ArrowUp')
  await tab.page.waitForURL(/\?seq=1&row=state\.review$/)
  await tab.click('Reset to here')
  await tab.fill('Reason', 'approved by mistake')
  await tab.click('Reset')
  await tab.click(tab.page.getByLabel(/^Run .*charge.* again/))
  await tab.click('Reset')
  await row(tab, /State review\s*, Current/).waitFor()
  const { value, context } = (await order.getSnapshot())!
  assert.deepEqual([value, context.reviewer], ['review', undefined])
}

async function approveRefund(t: TestContext, fixture: Fixture): Promise<void> {
  const agent = fixture.runtime.actor(fixture.refunds, 'a-3')
  await agent.send({ type: 'MESSAGE', message: 'The tea of order o-1 never came. <b>Help</b>' })
  const tab = await fixture.open(t, '#/actors/refunds/a-3')
  await tab.shows('never came. <b>Help</b>')
  await tab.shows('Needs approval')
  await tab.check('actor-agent')
  const { toolCallId } = (await agent.waitFor('#waiting')).context.waiting[0]!
  await tab.click('Approve')
  await tab.fill('Reason', 'saw the photo')
  await tab.click('Approve')
  await tab.shows('I have refunded 80 for order o-1.')
  await row(tab, /Activity .*refund\s*, Done/).waitFor()
  const { usage } = (await agent.waitFor('idle')).context
  await tab.page.getByText(`Total${usage.totalTokens}`).waitFor()
  await tab.shows(/^\S+ \(\S+\.chat\)$/)
  const late = { type: 'TOOL_APPROVAL', toolCallId, approved: false, reason: 'too much' }
  await fetch(`${fixture.url}/-/api/actors/refunds/a-3/send`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(late),
  })
  const { records } = Object(await (await fetch(`${fixture.url}/-/api/audit?type=refunds&key=a-3`)).json())
  assert.deepEqual(
    records.map(({ detail, reason }: Record<string, string>) => [detail, reason]),
    [
      ['TOOL_APPROVAL: denied, without effect', 'too much'],
      ['TOOL_APPROVAL: approved', 'saw the photo'],
    ],
  )
  const redacting = redactingApi((fixture.runtime as unknown as BaseClient).api, new Set(['reason']))
  assert.equal((await redacting.audit({ type: 'refunds', key: 'a-3' }))[0]?.reason, '[redacted]')

  await agent.send({ type: 'MESSAGE', message: 'Secret' })
  await tab.click('Edit input')
  await tab.click('Send')
  await tab.shows('replace each [redacted]')
  await tab.fill(/^input/, '{ "id": "o-2", "amount": 20 }')
  await tab.click('Send')
  assert.match(JSON.stringify((await agent.waitFor('idle')).context.messages), /refunded 20/)
}

async function sendEvent(t: TestContext, fixture: Fixture): Promise<void> {
  const order = fixture.runtime.actor(fixture.order, 'a 4/ü')
  await order.start({ customer: 'ida', total: 900 })
  const tab = await fixture.open(t, '#/actors/order/a%204%2F%C3%BC')
  await tab.click('APPROVE')
  assert.equal(await tab.page.getByRole('button', { name: 'SHIP' }).count(), 0)
  await tab.fill(/^by/i, 'kim')
  await tab.click('Send')
  await tab.page.getByRole('button', { name: 'SHIP' }).waitFor()
  assert.equal((await order.getSnapshot())!.context.reviewer, 'kim')
}

async function terminate(t: TestContext, fixture: Fixture): Promise<void> {
  const shipment = fixture.runtime.actor(fixture.shipment, 'a-5')
  await shipment.start({ address: 'Main Street 5' }, { until: '#DELIVERED' })
  const tab = await fixture.open(t, '#/actors/shipment/a-5')
  await row(tab, /Wait for event DELIVERED/).waitFor()
  await tab.click('Terminate')
  await tab.shows('This stops its 1 timer.')
  await tab.fill('Reason', 'the parcel is lost')
  await tab.click('Terminate')
  await tab.shows(/Terminated .*: the parcel is lost/)
  await tab.click('Erase')
  await tab.click('Erase')
  await tab.shows('shipment/a-5 is erased.')
  assert.equal(await shipment.getSnapshot(), undefined)
  await tab.page.goBack()
  await tab.shows('There is no such actor')
}

async function eraseLate(t: TestContext, fixture: Fixture): Promise<void> {
  const shipment = fixture.runtime.actor(fixture.shipment, 'a-8')
  await shipment.start({ address: 'Main Street 8' })
  const tab = await fixture.open(t, '#/actors/shipment/a-8')
  await tab.click('Erase')
  await shipment.erase()
  await shipment.start({ address: 'Main Street 9' })
  await tab.click('Erase')
  await tab.shows('has changed since you read it')
  assert.equal((await shipment.getSnapshot())?.status, 'active')
  await shipment.erase()
}

async function resetFailure(t: TestContext, fixture: Fixture): Promise<void> {
  fixture.failures.set('Elm Street 2', new Error('the carrier is on strike'))
  const shipment = fixture.runtime.actor(fixture.shipment, 'a-6')
  await shipment.start({ address: 'Elm Street 2' })
  const tab = await fixture.open(t, '#/actors/shipment/a-6')
  await tab.shows('the carrier is on strike')
  fixture.failures.delete('Elm Street 2')
  await tab.click('Reset to before the failure')
  await tab.fill('Reason', 'the strike is over')
  await tab.click(tab.page.getByLabel('Run book again'))
  await tab.check('actor-reset')
  await tab.click('Reset')
  await row(tab, /Wait for event DELIVERED/).waitFor()
}

async function longHistory(t: TestContext, fixture: Fixture): Promise<void> {
  const order = fixture.runtime.actor(fixture.order, 'a-7')
  await order.start({ customer: 'ida', total: 900 })
  await Promise.all(Array.from({ length: 799 }, () => order.send({ type: 'SHIP' })))
  const tab = await fixture.open(t, '#/actors/order/a-7')
  await tab.shows('Entries 701 to 800')
  await order.send({ type: 'REJECT' })
  await row(tab, /End done/).waitFor()
  await tab.click('Show earlier entries')
  await tab.shows('Entries 201 to 801')
  assert.ok((await tab.page.getByRole('option').count()) < 30)
  await tab.page.goto(`${fixture.url}#/actors/order/a-7?seq=1`)
  const selected = tab.page.getByRole('option', { selected: true })
  await until(async () => /Event start/.test((await selected.textContent()) ?? '') || undefined)
  await tab.click('Go to the end')
  await row(tab, /End done/).waitFor()
}
