/**
 * The HTTP status of each error code. The errors themselves have no `status` or `statusCode`, because web frameworks
 * read those fields, and would change the responses of services that have not asked for it.
 */

import { PerdureError, type RequestErrorCode, SetupError, type SetupErrorCode } from './errors.ts'

/** A union of literals, because frameworks such as Hono do not accept any `number` as a status. */
type ErrorStatus = 400 | 404 | 409 | 422 | 500 | 503 | 504 | 507

/**
 * `StepFailed` is 422, not 500: the request was applied as a failed entry, and the server works. Proxies repeat
 * requests after a 5xx by themselves, which must not happen here.
 */
export const requestStatuses: Readonly<Record<RequestErrorCode, ErrorStatus>> = {
  InvalidEvent: 400,
  NotFound: 404,
  AlreadyExists: 409,
  IdConflict: 409,
  NotHandled: 409,
  StepFailed: 422,
  Overloaded: 503,
  Unavailable: 503,
  Timeout: 504,
  JournalFull: 507,
}

/** Errors of journals and setup: 400 and 409 for what was requested, 5xx for a problem of the journal itself. */
export const setupStatuses: Readonly<Record<SetupErrorCode, ErrorStatus>> = {
  InvalidDefinition: 400,
  DirectoryUnwritable: 400,
  DirectoryHeld: 409,
  DirectoryNotEmpty: 409,
  JournalMissing: 409,
  PortTaken: 409,
  JournalTooNew: 500,
  JournalTooOld: 500,
  JournalCorrupt: 500,
  JournalTruncated: 500,
  NativeModuleMissing: 500,
  Unsupported: 500,
  JournalFailed: 503,
  JournalFull: 507,
  ClusterRefused: 500,
  ServerUnfit: 500,
  StreamMismatch: 500,
}

/**
 * Returns the HTTP status with which a web server should respond to an error: 404 for `NotFound`, 409 for
 * `AlreadyExists`, and so on. Returns 500 for anything that is not a `PerdureError` or a `SetupError`.
 * @example
 * const respond = (error: unknown) => new Response(null, { status: httpStatusOf(error) })
 */
export function httpStatusOf(error: unknown): ErrorStatus {
  // A newer copy of Perdure in the same process may have a code that these tables lack.
  if (error instanceof PerdureError) return requestStatuses[error.code] ?? 500
  if (error instanceof SetupError) return setupStatuses[error.code] ?? 500
  return 500
}
