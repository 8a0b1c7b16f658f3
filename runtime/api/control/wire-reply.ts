/** Decodes a response, and throws the error it holds as the other side has thrown it. */
import { decodeReceived } from '#actors/codec/codec.ts'
import { type PerdureError, type SetupError, UnavailableError } from '#actors/errors/errors.ts'
import { fromWireError } from '#actors/errors/wire-error.ts'
import { MSGPACK } from '../http/paths.ts'
import type { WireReply } from './connection.ts'

/** @throws PerdureError or SetupError from the other side; `Unavailable` when that is not a Perdure runtime. */
export function decodeReply(reply: WireReply): Record<string, unknown> {
  const value = read(reply)
  if (value.ok === true) return value
  throw errorIn(value, reply.status)
}

/** Decodes the reply of a shard's owner or of a worker's channel, or throws the error that it holds. */
export function successIn<Result>(bytes: Uint8Array): { result: Result; isFull?: boolean | undefined } {
  const response = Object(decodeReceived(bytes))
  if (response.ok !== true) throw errorIn(response)
  return response
}

/** The error in a response's body. */
export function errorIn(value: unknown, status?: number): PerdureError | SetupError {
  const { error } = (value ?? {}) as { error?: unknown }
  return fromWireError(error) ?? unexpectedReply(`status ${status} without a Perdure error`)
}

function read({ status, type, body }: WireReply): Record<string, unknown> {
  try {
    const value: unknown =
      type === MSGPACK ? decodeReceived(body) : JSON.parse(Buffer.from(body).toString('utf8'))
    if (typeof value === 'object' && value !== null) return value as Record<string, unknown>
  } catch {
    throw unexpectedReply(
      `status ${status} and ${body.length} bytes of ${type || 'unknown type'} that cannot be decoded`,
    )
  }
  throw unexpectedReply(`status ${status} and a body that is not an object`)
}

function unexpectedReply(found: string): UnavailableError {
  return new UnavailableError(
    `unexpected response on the control socket (${found}): check that it belongs to a compatible Perdure runtime`,
    undefined,
    false,
  )
}
