/** Posts entries to the shop, signed as https://www.standardwebhooks.com describes. */
import { createHmac, hash } from 'node:crypto'
import { request } from 'undici'
import { Connections } from '../providers/connections.ts'
import { retryAfter } from '../providers/http-provider.ts'
import type { Settings } from '../settings.ts'
import type { EntryHandler, FeedSetting } from './feeds.ts'

const timeoutMs = 20_000

/**
 * Returns the handler that posts an entry, false if the webhook is off, or undefined if it is not set. Every failure is
 * retried, even a 4xx, since a skipped entry would make the shop's books wrong.
 */
export function shopWebhook({
  SHOP_WEBHOOK_URL: url,
  SHOP_WEBHOOK_SECRET: secret,
}: Settings): FeedSetting<EntryHandler> {
  if (url === 'off') return false
  if (url === undefined || secret === undefined) return undefined
  const key = Buffer.from(secret.replace(/^whsec_/, ''), 'base64')
  const { origin } = new URL(url)
  const connections = new Connections()
  return async ({ event, seq, at, signal }) => {
    const body = JSON.stringify(event)
    // Unlike the group's idempotency key, this stays the same if the group is added again.
    const id = `msg_${hash('sha256', `${seq} ${at} ${body}`).slice(0, 32)}`
    const timestamp = String(Math.floor(Date.now() / 1000))
    const headers = {
      'content-type': 'application/json',
      'user-agent': 'node',
      'webhook-id': id,
      'webhook-timestamp': timestamp,
      'webhook-signature': `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64')}`,
    }
    const timeouts = { headersTimeout: timeoutMs, bodyTimeout: timeoutMs }
    const response = await connections
      .use(dispatcher => request(url, { method: 'POST', headers, body, signal, dispatcher, ...timeouts }))
      .catch(error => {
        throw new Error(`the shop's webhook got no answer from ${origin}: ${error.message || error.code}`)
      })
    await response.body.dump()
    if (response.statusCode < 300) return
    const error = new Error(`the shop's webhook was answered ${response.statusCode}`)
    throw Object.assign(error, retryAfter(String(response.headers['retry-after'] ?? '')))
  }
}
