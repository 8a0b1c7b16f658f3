/**
 * A reviewer signs in with a token, and gets a cookie for one working day. The cookie is signed with that token, so it
 * is valid on every member, and ends when the token is replaced. Signing out stores its time, which ends all earlier
 * sessions of that reviewer.
 */
import { hash } from 'node:crypto'
import type { Context } from 'hono'
import { deleteCookie, getSignedCookie, setSignedCookie } from 'hono/cookie'
import type { Client } from 'perdure'
import { feed } from '../definitions.ts'
import { isSame } from '../http/tokens.ts'
import type { Settings } from '../settings.ts'

/** The variables of a request whose reviewer is signed in. `note` is that of its form, once that has been read. */
export type WithReviewer = { Variables: { reviewer: string; note?: string } }

const cookie = 'reviewer'
const path = '/reviews'
const sessionMs = 12 * 3_600_000

/** The name of whoever has `STAFF_TOKEN`, and of everybody where no token is set. */
const staff = 'staff'

function accountsOf({ STAFF_TOKEN, REVIEWER_TOKENS = [] }: Settings): { name: string; token: string }[] {
  return STAFF_TOKEN ? [...REVIEWER_TOKENS, { name: staff, token: STAFF_TOKEN }] : []
}

/**
 * The actor that has a reviewer's last sign-out. A `feed` keeps the smallest number that it gets, so it stores the time
 * negated. Its key has a hash, since a name may be too long for a key.
 */
function signOutsOf(client: Client, name: string) {
  return client.actor(feed, `sign-out.${hash('sha256', name, 'base64url')}`)
}

async function readLastSignOut(client: Client, name: string): Promise<number> {
  return -((await signOutsOf(client, name).getSnapshot())?.context.since ?? 0)
}

/** @returns whether the token is known */
export async function signIn(
  c: Context,
  client: Client,
  settings: Settings,
  given: string,
): Promise<boolean> {
  const account = accountsOf(settings).find(({ token }) => isSame(given, token))
  if (account === undefined) return false
  // The reviewer may have signed out on a member whose clock is ahead.
  const startedAt = Math.max(Date.now(), (await readLastSignOut(client, account.name)) + 1)
  await setSignedCookie(c, cookie, String(startedAt + sessionMs), account.token, {
    path,
    maxAge: sessionMs / 1000,
    httpOnly: true,
    sameSite: 'Lax',
    // Behind a proxy, only the browser knows whether it uses TLS.
    secure: c.req.header('origin')?.startsWith('https:'),
  })
  return true
}

export async function signOut(c: Context, client: Client, settings: Settings): Promise<void> {
  const session = await readSession(c, client, settings)
  if (session) {
    // The session may have begun on a member whose clock is ahead.
    const at = Math.max(Date.now(), session.startedAt)
    await signOutsOf(client, session.name).ask({ type: 'TURN_ON', at: -at })
  }
  deleteCookie(c, cookie, { path })
}

/** Undefined if nobody is signed in. */
export async function reviewerOf(
  c: Context,
  client: Client,
  settings: Settings,
): Promise<string | undefined> {
  return settings.STAFF_TOKEN ? (await readSession(c, client, settings))?.name : staff
}

async function readSession(
  c: Context,
  client: Client,
  settings: Settings,
): Promise<{ name: string; startedAt: number } | undefined> {
  // The cookie holds only the time at which it expires. The token that verifies its signature tells whose it is.
  for (const { name, token } of accountsOf(settings)) {
    const expiresAt = Number(await getSignedCookie(c, token, cookie))
    const startedAt = expiresAt - sessionMs
    if (expiresAt > Date.now() && startedAt > (await readLastSignOut(client, name)))
      return { name, startedAt }
  }
  return undefined
}
