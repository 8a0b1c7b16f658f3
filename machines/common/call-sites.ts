/** Finds who has called a function, and the text of that place in its file. */
import { readFileSync } from 'node:fs'

/**
 * Returns the calls that have led to `callee`, innermost first. If `Error` is frozen, this returns none instead of
 * throwing, because the error would reach the code of a workflow.
 */
export function callSites(callee: (...parameters: never[]) => unknown, limit: number): NodeJS.CallSite[] {
  if (Object.isFrozen(Error)) return []
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: NodeJS.CallSite[] } = {}
  try {
    Error.prepareStackTrace = (_, sites) => sites
    Error.stackTraceLimit = limit
    Error.captureStackTrace(holder, callee)
    return Array.isArray(holder.stack) ? holder.stack : []
  } finally {
    Error.prepareStackTrace = prepareStackTrace
    Error.stackTraceLimit = stackTraceLimit
  }
}

/** Empty if the file cannot be read. */
export function fileText(file: string): string {
  try {
    return readFileSync(file.startsWith('file:') ? new URL(file) : file, 'utf8')
  } catch {
    return ''
  }
}

export function lineStartsIn(text: string): readonly number[] {
  const breaks = text.matchAll(/\r\n|[\n\r\u2028\u2029]/g)
  return [0, ...Array.from(breaks, found => found.index + found[0].length)]
}

/** Returns the offset of a call in its file, or infinity if the file has no such line. */
export function offsetInFile(site: NodeJS.CallSite, lineStarts: readonly number[]): number {
  const lineStart = lineStarts[Number(site.getLineNumber()) - 1] ?? Number.POSITIVE_INFINITY
  return lineStart + Number(site.getColumnNumber()) - 1
}
