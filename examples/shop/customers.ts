/** Who may see an order. In place of a login, each browser gets a secret in a cookie, and the keys of its orders begin with a hash of that. */
import { createHash, randomUUID } from 'node:crypto'
import type { Context, MiddlewareHandler } from 'hono'
import { setCookie } from 'hono/cookie'
import { HTTPException } from 'hono/http-exception'
import { parse } from 'hono/utils/cookie'
import type { RuntimeOptions } from 'perdure'

const YEAR_SECONDS = 365 * 24 * 60 * 60

function customerOf(request: Request): string | undefined {
  const secret = parse(request.headers.get('cookie') ?? '').customer
  return secret ? createHash('sha256').update(secret).digest('hex').slice(0, 24) : undefined
}

export const signIn: MiddlewareHandler = (c, next) => {
  if (customerOf(c.req.raw) === undefined)
    setCookie(c, 'customer', randomUUID(), { httpOnly: true, sameSite: 'Lax', maxAge: YEAR_SECONDS })
  return next()
}

/** What the keys of all the customer's orders begin with. */
export function prefixOf(c: Context): string {
  const customer = customerOf(c.req.raw)
  if (customer === undefined)
    throw new HTTPException(401, { message: 'open the shop first, to get its cookie' })
  return `${customer}-`
}

/** The key of the customer's order with the id in the path. */
export const keyOf = (c: Context): string => prefixOf(c) + c.req.param('id')

export const authorize: RuntimeOptions['authorize'] = (request, { type, key }) => {
  const customer = customerOf(request as Request)
  if (customer === undefined) return undefined
  const isOwn = type === 'order' && key?.startsWith(`${customer}-`) === true
  return isOwn && { caller: customer, selectors: ['status'], events: ['CANCEL'] }
}
