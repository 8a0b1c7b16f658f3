/**
 * The exit codes. Scripts rely on them, and every --help lists them.
 */
import {
  PerdureError,
  type RequestErrorCode,
  SetupError,
  type SetupErrorCode,
} from '#actors/errors/errors.ts'
import { InterruptedError } from './interruption.ts'

export const exitCodes = {
  done: 0,
  /** The command was understood, and its result is negative: not found, not handled, failed, or different. */
  no: 1,
  badInput: 2,
  /** No runtime is running there, it cannot handle the request, or its journal cannot be opened. */
  unavailable: 3,
  timedOut: 4,
  /** An unexpected error, which is a bug in Perdure. */
  fault: 70,
  interrupted: 130,
} as const

export const exitCodesHelp =
  'Exit codes: 0 done · 1 negative result (not found, not handled, failed, differs)\n' +
  '  2 bad input · 3 runtime unavailable or overloaded · 4 timed out\n' +
  '  70 internal error · 130 interrupted'

const ofRequests: Readonly<Record<RequestErrorCode, number>> = {
  NotFound: exitCodes.no,
  AlreadyExists: exitCodes.no,
  InvalidEvent: exitCodes.badInput,
  NotHandled: exitCodes.no,
  IdConflict: exitCodes.badInput,
  Overloaded: exitCodes.unavailable,
  Timeout: exitCodes.timedOut,
  StepFailed: exitCodes.no,
  Unavailable: exitCodes.unavailable,
  JournalFull: exitCodes.unavailable,
}

/** Codes for invalid arguments. The other setup errors concern the data: in use, full, damaged, or of another version. */
const badSetups: ReadonlySet<SetupErrorCode> = new Set([
  'InvalidDefinition',
  'JournalMissing',
  'DirectoryNotEmpty',
])

/** The exit code for the error of a command. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof InterruptedError) return exitCodes.interrupted
  if (error instanceof PerdureError) return ofRequests[error.code]
  if (error instanceof SetupError)
    return badSetups.has(error.code) ? exitCodes.badInput : exitCodes.unavailable
  // An error of the file system or the network.
  if (error instanceof Error && 'syscall' in error) return exitCodes.badInput
  return exitCodes.fault
}
