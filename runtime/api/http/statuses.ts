/** The HTTP status of each error code. */
import type { RequestErrorCode, SetupErrorCode } from '../../../actors/errors.js'

/**
 * `StepFailed` is 422, not 500: the request was applied as a failed entry, and the server works. Proxies repeat requests after a 5xx by
 * themselves, which must not happen here.
 */
export const requestStatuses: Readonly<Record<RequestErrorCode, number>> = {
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
export const setupStatuses: Readonly<Record<SetupErrorCode, number>> = {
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
  JournalFailed: 503,
  JournalFull: 507,
  ClusterRefused: 500,
  ServerUnfit: 500,
  StreamMismatch: 500,
}
