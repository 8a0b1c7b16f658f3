/** Preloaded into the starter's service: makes the edit that payments.ts asks for, a request to `GATEWAY_URL`. */
import { registerHooks } from 'node:module'

const REQUEST =
  "await fetch(process.env.GATEWAY_URL, { method: 'POST', body: JSON.stringify({ cents, idempotencyKey }) })"

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    if (!url.endsWith('/starter/src/payments.ts')) return loaded
    return { ...loaded, source: String(loaded.source).replace(/console\.log\(.*\)/, REQUEST) }
  },
})
