/** Who may use which route: bearer tokens. Where a token is not set, everybody may. */
import { hash } from 'node:crypto'
import type { MiddlewareHandler } from 'hono'
import type { RuntimeOptions } from 'perdure'
import type { Settings } from './settings.js'

/** Guards the console and Perdure's API. */
export function authorizeStaff({ STAFF_TOKEN }: Settings): RuntimeOptions['authorize'] {
  return ({ headers }, { verb }) => {
    const header = typeof headers.get === 'function' ? headers.get('authorization') : undefined
    return verb === 'metrics' || bears(header, STAFF_TOKEN) ? 'staff' : undefined
  }
}

/** @param name of the setting, for the refusal */
export function needs(name: string, ...anyOf: (string | undefined)[]): MiddlewareHandler {
  return async (c, next) =>
    anyOf.some(token => bears(c.req.header('authorization'), token))
      ? next()
      : c.json({ error: `expected Authorization: Bearer ${name}` }, 401, { 'www-authenticate': 'Bearer' })
}

/** Compares hashes, so that the time it takes tells nothing about the token. */
function bears(header: string | null | undefined, token: string | undefined): boolean {
  return (
    token === undefined ||
    hash('sha256', header?.match(/^bearer +(.+)/i)?.[1] ?? '') === hash('sha256', token)
  )
}
