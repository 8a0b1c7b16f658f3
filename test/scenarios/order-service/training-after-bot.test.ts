/** A shop trains a model, rejects a bot's orders together, and trains again. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { bulkNotePrefix } from '#apps/orders/service/staff/answers.ts'
import { mapInChunks } from '#apps/orders/service/staff/marks.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { untilEqual } from '#test/support/until.ts'

const TRAIN = fileURLToPath(new URL('../../../apps/orders/training/main.ts', import.meta.url))
const dayMs = 86_400_000
const numbers = (length: number) => Array.from({ length }, (_, n) => n)

test('orders that were rejected in bulk change no model, and the report counts them', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using service = new OrderService({
    GATEWAY: 'off',
    MAIL: 'off',
    CARRIER: 'off',
    REVIEW_IF: 'shop:bot=1',
  })
  await service.start(undefined, path)
  const now = Date.now()
  const count = async (state: string) => (await service.get(`/actors/count?type=order&state=${state}`)).count
  async function train(name: string) {
    const flags = `--label-delay 1d --as-of ${new Date(now).toISOString()} --reviews-per-day 1 --learn-rejected`
    const args = [TRAIN, 'data', ...flags.split(' '), '--out', `${name}.json`, '--report', `${name}.html`]
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: path })
    const read = (ending: string) => readFileSync(join(path, name + ending), 'utf8')
    return { stdout, model: read('.json'), report: read('.html') }
  }

  // The higher the gateway's score, the more often an order is charged back.
  await mapInChunks(numbers(200), async n => {
    const [orderId, radar] = [`past-${n}`, (n * 37) % 100]
    const ts = Math.round(now - (62 - 0.3 * n) * dayMs)
    await service.post({ orderId, customer: orderId, amount: 40, ts, riskInputs: { radar } })
    await service.post({ orderId, type: 'DELIVERED' })
    await untilEqual(async () => (await service.get(`/orders/${orderId}`)).state, 'delivered')
    if ((n * 61) % 100 < 0.8 * radar)
      await service.post({ orderId, type: 'CHARGEBACK', id: 'cb', amount: 40, reason: 'fraud' })
  })
  const before = await train('before')

  // Some of the bot's orders fall into the part that is trained on, and some into the latest week.
  await mapInChunks(numbers(40), async n => {
    const [orderId, ts] = [`bot-${n}`, now - (n % 2) * 50 * dayMs]
    await service.post(
      { orderId, amount: 40, ts, riskInputs: { bot: 1, radar: 99 } },
      '',
      '/orders?wait=verdict',
    )
    const refusal = { type: 'REFUSE', by: 'kim', reason: `${bulkNotePrefix}a bot` }
    await service.post(refusal, '', `/actors/order/${orderId}/send`)
  })
  await untilEqual(() => count('rejected'), 40)
  const after = await train('after')

  assert.equal(after.model, before.model)
  for (const text of [after.stdout, after.report]) assert.match(text, /rejected in bulk: 40\./)
  assert.doesNotMatch(before.stdout, /in bulk/)
  assert.match(after.stdout, /verdicts of the present model .* on the 240 orders:/)
})
