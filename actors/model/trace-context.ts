/**
 * The W3C trace context of a command, as one string: `traceparent`, after a space `tracestate`, and after a line break
 * `baggage`. Each part may be missing. Transports carry the parts as the headers of these names.
 */

import type { Command } from './command.ts'

/** Baggage is limited because it is stored with every entry, timer and invocation of its trace. */
const BAGGAGE_CHARS_MAX = 2_048

/** W3C requires that at least this much of `tracestate` is passed on; longer ones are dropped. */
export const TRACESTATE_CHARS_MAX = 512

const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/

export interface TraceHeaders {
  readonly traceparent?: string | undefined
  readonly tracestate?: string | undefined
  readonly baggage?: string | undefined
}

/**
 * Joins the headers into one string, or undefined if all are empty. Baggage that does not fit is left out.
 */
export function joinTrace({ traceparent = '', tracestate, baggage }: TraceHeaders): string | undefined {
  const span = traceparent && tracestate ? `${traceparent} ${tracestate}` : traceparent
  const kept = baggage && fitting(baggage)
  return (kept ? `${span}\n${kept}` : span) || undefined
}

/** Joins headers that nobody has checked yet. An invalid header is ignored, as W3C demands. */
export function joinValidTrace(headers: Readonly<Record<string, unknown>>): string | undefined {
  const { traceparent, tracestate, baggage } = headers
  return joinTrace({
    ...(typeof traceparent === 'string' && TRACEPARENT.test(traceparent) && { traceparent }),
    ...(typeof tracestate === 'string' && tracestate.length <= TRACESTATE_CHARS_MAX && { tracestate }),
    ...(typeof baggage === 'string' && { baggage }),
  })
}

/** Splits a trace context into headers, leaving out parts that are not valid header values. */
export function splitTrace(trace: string): TraceHeaders {
  const [, traceparent, tracestate, baggage] = /^([^ \n]*)(?: ([^\n]*))?(?:\n(.*))?$/s.exec(trace)!
  return {
    ...(isHeader(traceparent) && { traceparent }),
    ...(isHeader(tracestate) && { tracestate }),
    ...(isHeader(baggage) && { baggage }),
  }
}

export function withoutBaggage(trace: string): string | undefined {
  return trace.split('\n', 1)[0] || undefined
}

function isHeader(value: string | undefined): boolean {
  return value !== undefined && /^[ -~]+$/.test(value) && value === value.trim()
}

/** Cuts baggage to `BAGGAGE_CHARS_MAX` by leaving out each comma-separated member that does not fit. */
function fitting(baggage: string): string {
  if (baggage.length <= BAGGAGE_CHARS_MAX) return baggage
  let kept = ''
  for (const member of baggage.split(',')) {
    const longer = kept === '' ? member.trim() : `${kept},${member.trim()}`
    if (longer.length <= BAGGAGE_CHARS_MAX) kept = longer
  }
  return kept
}

const UNTRACED = {}

/** Returns `{ trace }` for spreading into an object. Without a trace, nothing is stored or allocated. */
export function carried(trace: string | undefined): { readonly trace?: string } {
  return trace === undefined ? UNTRACED : { trace }
}

/** The command with its trace context replaced. */
export function withTrace(command: Command, carried: string | undefined): Command {
  const { trace: _, ...rest } = command
  return carried === undefined ? rest : { ...rest, trace: carried }
}

export function droppingBaggage(command: Command): Command {
  const { trace } = command
  return trace?.includes('\n') === true ? withTrace(command, withoutBaggage(trace)) : command
}
