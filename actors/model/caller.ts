/** Who asked for a command, and how that is written in the headers of the control socket and of a cluster. */

export const CALLER_CHANNELS = ['http', 'console', 'cli', 'batch', 'program'] as const
export const CALLER_CHARS_MAX = 200
export const CALLER_REASON_CHARS_MAX = 500

/** Who asked for a command. */
export interface Caller {
  /** The name, if known: what `authorize` returned, the name of a token, or the operating system's user. */
  readonly name?: string
  /** `batch`: a batch that this caller has started. `program`: a method of a runtime or client. */
  readonly via: (typeof CALLER_CHANNELS)[number]
  /** The reason given for an operation that has no `reason` field of its own. */
  readonly reason?: string
}

/** `via`, `via:name` or `via:name:reason`, percent-encoded; the name may be empty. */
export function callerHeader({ via, name = '', reason = '' }: Caller): string {
  const parts = [via, name, reason].map(part => encodeURIComponent(part.toWellFormed()))
  return parts.join(':').replace(/:+$/, '')
}

/** Parses what `callerHeader` returns. Returns undefined for anything else. */
export function callerIn(header: unknown): Caller | undefined {
  if (typeof header !== 'string') return undefined
  const [given, name = '', reason = ''] = header.split(':', 3)
  const via = CALLER_CHANNELS.find(channel => channel === given)
  try {
    return (
      via && {
        ...(name !== '' && { name: decodeURIComponent(name).slice(0, CALLER_CHARS_MAX) }),
        via,
        ...(reason !== '' && {
          reason: decodeURIComponent(reason).slice(0, CALLER_REASON_CHARS_MAX).toWellFormed(),
        }),
      }
    )
  } catch {
    return undefined
  }
}
