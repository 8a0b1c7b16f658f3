/**
 * What the shop of 3.0 stored: two charges without an answer, one of them for an order that was then canceled, and a
 * reviewer's form that has left out an order with a note, and has kept a longer block.
 */
import assert from 'node:assert/strict'
import { answerAsProviders, BOT_IP, ReleasedShop, rejected } from '../1.5/orders.ts'

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0, request =>
    request.url.startsWith('/gateway') ? { status: 504 } : answerAsProviders(request),
  ).open()
  await shop.start()
  for (const id of ['charging', 'canceled']) {
    await shop.buy(id, { signals: {} })
    await shop.waitFor(() => shop.requests[`charge:${id}:charge:1`], { amount: 5 })
  }
  await shop.send('canceled', 'CANCEL')

  for (const id of ['bot-1', 'stranger']) await shop.buy(id, { riskInputs: { risklevel: 'elevated' } })
  await shop.waitForCases(['bot-1 review', 'stranger review'])
  const block = { kind: 'block', signal: 'ip', value: BOT_IP, note: 'for a year', days: 365 }
  assert.ok((await shop.request('/marks', 'staff', [block], 'PUT')).ok)
  await shop.rejectTogether(['bot-1'], { 'shown.stranger': 'selected', block: 'on', days: '7' })
  await shop.waitForOrder('bot-1', rejected)
}
