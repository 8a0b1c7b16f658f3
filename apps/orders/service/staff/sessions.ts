/**
 * A reviewer signs in with a token, and gets a cookie for one working day. The cookie is signed with that token, so it
 * is valid on every member, and ends when the token is replaced.
 */
import type { Context } from 'hono'
import { deleteCookie, getSignedCookie, setSignedCookie } from 'hono/cookie'
import { isSame } from '../http/tokens.js'
import type { Settings } from '../settings.js'

/** The variables of a request whose reviewer is signed in. */
export type WithReviewer = { Variables: { reviewer: string } }

const cookie = 'reviewer'
const path = '/reviews'
const sessionSeconds = 12 * 3_600

/** The name of whoever has `STAFF_TOKEN`, and of everybody where no token is set. */
const staff = 'staff'

function accountsOf({ STAFF_TOKEN, REVIEWER_TOKENS = [] }: Settings): { name: string; token: string }[] {
  return STAFF_TOKEN ? [...REVIEWER_TOKENS, { name: staff, token: STAFF_TOKEN }] : []
}

/** @returns whether the token is known */
export async function signIn(c: Context, settings: Settings, given: string): Promise<boolean> {
  const account = accountsOf(settings).find(({ token }) => isSame(given, token))
  if (account === undefined) return false
  await setSignedCookie(c, cookie, String(Date.now() + 1000 * sessionSeconds), account.token, {
    path,
    maxAge: sessionSeconds,
    httpOnly: true,
    sameSite: 'Lax',
    // Behind a proxy, only the browser knows whether it uses TLS.
    secure: c.req.header('origin')?.startsWith('https:'),
  })
  return true
}

export function signOut(c: Context): void {
  deleteCookie(c, cookie, { path })
}

/** Undefined if nobody is signed in. */
export async function reviewerOf(c: Context, settings: Settings): Promise<string | undefined> {
  if (!settings.STAFF_TOKEN) return staff
  // The cookie holds only the time at which it expires. The token that verifies its signature tells whose it is.
  for (const { name, token } of accountsOf(settings))
    if (Number(await getSignedCookie(c, token, cookie)) > Date.now()) return name
  return undefined
}
