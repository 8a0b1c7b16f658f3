/** Stands in for a payment provider. It runs outside the shop's server and keeps its own ledger, so it can count double charges. */
import { setTimeout as pause } from 'node:timers/promises'
import Database from 'better-sqlite3'
import { Hono } from 'hono'

export interface GatewayStatus {
  isUp: boolean
  /** Requests that were refused since the gateway last went down. */
  refused: number
  charges: number
  duplicates: number
}

/** The time between a charge and its response, in which a visitor can kill the server. */
const RESPONSE_MS = 1_500

export function gatewayApp(path: string): Hono {
  const db = new Database(path).exec(
    'CREATE TABLE IF NOT EXISTS charge (idempotency_key TEXT PRIMARY KEY, order_key TEXT, cents INTEGER)',
  )
  const charge = db.prepare('INSERT OR IGNORE INTO charge VALUES (?, ?, ?)')
  const totals = db.prepare<[], Pick<GatewayStatus, 'charges' | 'duplicates'>>(
    'SELECT count(*) AS charges, count(*) - count(DISTINCT order_key) AS duplicates FROM charge',
  )
  let state = { isUp: true, refused: 0 }
  const status = (): GatewayStatus => ({ ...state, ...totals.get()! })
  return new Hono()
    .get('/status', c => c.json(status()))
    .put('/status', async c => {
      state = { isUp: (await c.req.json<{ isUp: unknown }>()).isUp === true, refused: 0 }
      return c.json(status())
    })
    .post('/charges', async c => {
      if (!state.isUp) {
        state.refused++
        return c.body(null, 503)
      }
      const { order, cents } = await c.req.json<{ order: string; cents: number }>()
      charge.run(c.req.header('idempotency-key'), order, cents)
      await pause(RESPONSE_MS)
      return c.body(null, 204)
    })
}
