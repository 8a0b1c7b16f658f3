/**
 * The token of an attempt as a string, for completing it from outside the runtime. It is safe in URLs and NATS subjects. It only names the
 * attempt and is not a secret: authentication is up to the transport.
 */

import { InvalidKeyError } from '../errors/errors.js'
import { rootOf } from './address.js'
import type { InvocationToken } from './command.js'

export function attemptToken(token: InvocationToken): string {
  const { actor, incarnation, id, epoch, task, attempt } = token
  return Buffer.from(JSON.stringify([actor, incarnation, id, epoch, task, attempt])).toString('base64url')
}

/** @throws InvalidKeyError for an invalid token. */
export function readAttemptToken(text: string): InvocationToken {
  const [actor, incarnation, id, epoch, task, attempt] = listIn(text)
  const numbers = [incarnation, epoch, task, attempt]
  const isToken = typeof actor === 'string' && typeof id === 'string' && numbers.every(Number.isSafeInteger)
  const token = { actor, incarnation, id, epoch, task, attempt } as InvocationToken
  // There is only one way to write a token, so a misspelled one is refused.
  if (!isToken || !rootOf(token.actor).includes('/') || attemptToken(token) !== text)
    throw new InvalidKeyError(
      'attempt token',
      'the token that the activity received',
      `'${text.slice(0, 64)}'`,
    )
  return token
}

function listIn(text: string): readonly unknown[] {
  try {
    const value: unknown = JSON.parse(Buffer.from(text, 'base64url').toString('utf8'))
    return Array.isArray(value) ? value : []
  } catch {
    return []
  }
}
