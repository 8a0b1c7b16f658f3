/** The verbs for workers, sent to the HTTP handler of a runtime. */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import { refuseOption } from '#actors/contract/queues.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { BlobStore } from '#actors/ports/blobs.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { WireReply, WireRequest } from '#runtime/api/control/connection.ts'
import { blobsOver, requestVerb } from '#runtime/api/control/control-api.ts'
import { MSGPACK, OCTET_STREAM } from '#runtime/api/http/paths.ts'
import { forwardingApi } from '#runtime/core/views/forwarding-api.ts'

export interface WorkerUrl {
  /** Where `runtime.handler` is mounted. */
  readonly url: string
  /** Sent with every request, for authentication. */
  readonly headers?: Readonly<Record<string, string>>
}

/**
 * Returns an API whose verbs are sent to the URL.
 * @throws SetupError `InvalidDefinition` for anything but an HTTP URL.
 */
export function urlApi(
  { url, headers }: WorkerUrl,
  clock: Clock,
  limits: Limits,
): Api & { readonly blobs: BlobStore } {
  if (!URL.canParse(url) || !/^https?:/i.test(url)) refuseOption('url', 'an http or https URL', url)
  const { origin, pathname, username, search } = new URL(url)
  if (username !== '' || search !== '')
    refuseOption('url', "credentials in 'headers'", 'a user name or a query')
  const base = `${origin}${pathname.replace(/\/$/, '')}`
  const request = async ({
    method,
    path,
    body,
    replyMsMax = 0,
    ...wire
  }: WireRequest): Promise<WireReply> => {
    const timeout = new AbortController()
    const cancel = clock.after(replyMsMax, () =>
      timeout.abort(new Error(`no response within ${replyMsMax} ms`)),
    )
    try {
      const response = await fetch(`${base}${path}`, {
        method,
        headers: { ...headers, ...wire.headers },
        body: body as Uint8Array<ArrayBuffer>,
        redirect: 'error',
        signal: timeout.signal,
      })
      const { status } = response
      const type = [MSGPACK, OCTET_STREAM].find(mediaType =>
        response.headers.get('content-type')?.startsWith(mediaType),
      )
      const length = Number(response.headers.get('content-length') ?? Number.NaN)
      if (type !== undefined)
        return { status, type, length, body: new Uint8Array(await response.arrayBuffer()) }
      await response.body?.cancel()
      throw new Error(
        `the response (status ${status}) is not from a Perdure runtime: check 'url' and 'headers'`,
      )
    } catch (error) {
      const { message, cause } = toErrorValue(error)
      throw new UnavailableError(`${base}: ${cause?.message || message}`)
    } finally {
      cancel()
    }
  }
  const api = forwardingApi((name, input) => requestVerb({ request }, limits, name, input))
  return { ...api, blobs: blobsOver({ request }, limits) }
}
