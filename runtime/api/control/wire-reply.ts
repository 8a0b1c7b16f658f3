/** Decodes an answer, and throws the error it holds as the other side has thrown it. */
import { decode } from '../../../actors/codec/codec.js'
import { type PerdureError, type SetupError, UnavailableError } from '../../../actors/errors/errors.js'
import { fromWireError } from '../../../actors/errors/wire-error.js'
import { MSGPACK } from '../http/paths.js'
import type { WireReply } from './connection.js'

/** @throws PerdureError or SetupError from the other side; `Unavailable` when that is not a Perdure runtime. */
export function answered(reply: WireReply): Record<string, unknown> {
  const value = read(reply)
  if (value.ok === true) return value
  throw errorIn(value, reply.status)
}

/** The error in an answer's body. */
export function errorIn(value: unknown, status?: number): PerdureError | SetupError {
  const { error } = (value ?? {}) as { error?: unknown }
  return fromWireError(error) ?? unlike(`status ${status} and no error of ours`)
}

function read({ status, type, body }: WireReply): Record<string, unknown> {
  try {
    const value: unknown = type === MSGPACK ? decode(body) : JSON.parse(Buffer.from(body).toString('utf8'))
    if (typeof value === 'object' && value !== null) return value as Record<string, unknown>
  } catch {
    throw unlike(`status ${status} and ${body.length} bytes of ${type || 'no type'} that cannot be read`)
  }
  throw unlike(`status ${status} and a bare value`)
}

function unlike(found: string): UnavailableError {
  return new UnavailableError(
    `what listens on the control socket answers unlike a runtime of this version: found ${found}`,
    undefined,
    false,
  )
}
