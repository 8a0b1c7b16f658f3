/** Refuses cross-site request forgery, unless the server around the handler has allowed the origin. */
import type { IncomingHttpHeaders } from 'node:http'
import { forgeryProblem } from '#actors/util/forged-requests.ts'
import type { HttpRequest, HttpResponse } from './exchange.ts'
import { isReadable, mediaType } from './read-input.ts'
import { HttpRefusal } from './replies.ts'

/** @throws HttpRefusal 403 */
export function assertNotForged({ headers }: HttpRequest, response: HttpResponse): void {
  const problem = forgeryProblem(headers, isReadable(mediaType(headers['content-type'])))
  if (problem === undefined || isAllowedByServer(headers, response)) return
  throw new HttpRefusal(403, problem, { origin: headers.origin ?? 'another site' })
}

/** Whether CORS middleware before the handler has allowed the origin. As in CORS itself, `*` does not cover credentials. */
function isAllowedByServer(headers: IncomingHttpHeaders, response: HttpResponse): boolean {
  // `runtime.fetch` cannot see what middleware allows, so a page on another origin must send it JSON.
  const allowed = response.getHeader('access-control-allow-origin')
  if (allowed === '*') return headers.cookie === undefined && headers.authorization === undefined
  return allowed !== undefined && String(allowed) === headers.origin
}
