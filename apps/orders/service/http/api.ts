/**
 * Calls Perdure's HTTP API within the process. Unlike a handle, a request has a caller, whose name the audit log keeps.
 */
import type { Client } from 'perdure'

const callers = new WeakMap<object, string>()

/** The caller of a request that this module has made. */
export const callerOf = (request: object): string | undefined => callers.get(request)

/**
 * Posts to a verb of an actor. Without a verb, it reads the actor.
 * @param commandId if the actor has had a command with this id, it only repeats its reply
 */
export async function callApi<Reply>(
  client: Client,
  caller: string,
  [type, key, verb]: readonly [string, string, string?],
  body: object = {},
  commandId?: string,
): Promise<Reply> {
  // A URL parser takes `.` and `..` for steps in the path, even if they are percent-encoded.
  if (/^\.\.?$/.test(key))
    throw new Error(`a URL cannot name the ${type} '${key}', so an operator must use the console`)
  const path = `/actors/${type}/${encodeURIComponent(key)}`
  const query = commandId === undefined ? '' : `?${new URLSearchParams({ commandId })}`
  return await (verb === undefined
    ? requestApi(client, caller, path)
    : requestApi(client, caller, `${path}/${verb}${query}`, body))
}

/** A POST if it has a body, and otherwise a GET. */
export async function requestApi<Reply>(
  client: Client,
  caller: string,
  path: string,
  body?: object,
): Promise<Reply> {
  // No connection is made. `Request` only needs an absolute URL.
  const url = `http://localhost${path}`
  const request =
    body === undefined
      ? new Request(url)
      : new Request(url, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
        })
  callers.set(request, caller)
  const reply = (await (await client.fetch(request)).json()) as Reply & { readonly error?: Error }
  if (reply.error) throw new Error(reply.error.message)
  return reply
}
