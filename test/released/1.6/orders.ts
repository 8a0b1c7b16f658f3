/** What the shop of 1.6 stored: the orders of a bot, and a stranger's order that a reviewer has left out of a form. */
import { ReleasedShop, rejected } from '../1.5/orders.ts'

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  await shop.start()
  for (const id of ['bot-1', 'bot-2', 'stranger'])
    await shop.buy(id, { riskInputs: { risklevel: 'elevated' } })
  await shop.waitForCases(['bot-1 review', 'bot-2 review', 'stranger review'])
  await shop.rejectTogether(['bot-1'], { 'shown.stranger': 'selected' })
  await shop.waitForOrder('bot-1', rejected)
}
