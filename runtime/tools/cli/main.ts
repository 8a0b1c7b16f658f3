#!/usr/bin/env node
/**
 * The command line `perdure`. Each command, or group of related ones, has a file. An error is one line on standard error, and determines the
 * exit code.
 */
import { CommanderError } from 'commander'
import { toErrorValue, toReplyJson } from '#actors/codec/codec.ts'
import { asPublicError, errorBody } from '#actors/errors/wire-error.ts'
import { exitCodeOf, exitCodes } from './output/exit-codes.ts'
import { InterruptedError } from './output/interruption.ts'
import { printError, printErrorJson } from './output/output.ts'
import { perdureProgram } from './program.ts'

// The reader has closed the pipe (`| head`). This is a normal end.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit()
  printError(`standard output cannot be written: ${error.message}`)
  process.exit(exitCodes.fault)
})

try {
  await perdureProgram({ isQuiet: wantsJson(process.argv) }).parseAsync()
} catch (error) {
  process.exitCode = printFailure(error)
  // Requests that are still pending would keep the process running.
  if (process.exitCode === exitCodes.interrupted) process.exit()
}

/**
 * Prints the error, unless commander has printed it, and returns the exit code. An unexpected error is printed with its
 * stack.
 */
function printFailure(error: unknown): number {
  // Commander also throws after it has printed the help or the version.
  if (error instanceof CommanderError && error.exitCode === 0) return exitCodes.done
  const code = error instanceof CommanderError ? exitCodes.badInput : exitCodeOf(error)
  if (wantsJson(process.argv)) {
    printErrorJson(errorJson(error))
    return code
  }
  if (error instanceof CommanderError) return code
  const { message } = toErrorValue(error)
  const trace = code === exitCodes.fault && error instanceof Error ? `\n${error.stack}` : ''
  printError(`${message}${trace}`)
  return code
}

function wantsJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--')
  return argv.slice(0, end === -1 ? undefined : end).includes('--json')
}

/**
 * Errors for programs. With `--json`, an error is one line of JSON on standard error, in the format of the HTTP API. Errors
 * that do not come from a runtime have codes of their own: `Usage`, `Interrupted`, those of the file system (`ENOENT`) and
 * `Fault`.
 */
function errorJson(error: unknown): string {
  const publicError = asPublicError(error)
  if (publicError !== undefined) return toReplyJson(errorBody(publicError))
  const { message, code } = toErrorValue(error)
  const body = { code: codeOf(error, code), message: message.replace(/^error: /, ''), retryable: false }
  return toReplyJson({ ok: false, error: body })
}

function codeOf(error: unknown, code: string | undefined): string {
  if (error instanceof CommanderError) return 'Usage'
  if (error instanceof InterruptedError) return 'Interrupted'
  return code ?? 'Fault'
}
