/** Who may use the API and the console. Replace the two tokens with your own login. */
import { hash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { Role } from 'perdure'

const { NODE_ENV, HOST, ADMIN_TOKEN, VIEWER_TOKEN } = process.env
const isDevelopment = NODE_ENV !== 'production' && !HOST

/** Returns the caller's name, false for a missing role, or undefined for a stranger. */
export function authorize(request: IncomingMessage, { role }: { role: Role }) {
  if (isDevelopment && isFromThisComputer(request)) return 'developer'
  if (hasToken(request, ADMIN_TOKEN)) return 'admin'
  if (hasToken(request, VIEWER_TOKEN)) return role === 'view' && 'viewer'
  return undefined
}

/**
 * A proxy or a tunnel can reach a local port too, and so can any web page, by a host
 * name that resolves to 127.0.0.1. Not every proxy says so, so production needs a token.
 */
function isFromThisComputer({ headers }: IncomingMessage): boolean {
  const isForwarded = 'x-forwarded-for' in headers || 'forwarded' in headers
  return !isForwarded && /^(127\.0\.0\.1|localhost):/.test(headers.host ?? '')
}

/** Compares hashes, so that the time of the comparison tells nothing about the token. */
function hasToken({ headers }: IncomingMessage, token: string | undefined): boolean {
  if (!token) return false
  const given = headers.authorization ?? ''
  return hash('sha256', given) === hash('sha256', `Bearer ${token}`)
}
