/** Puts the first complaints of a schema into one line, for a response or the log. */
import type { ZodError } from 'zod'

export function issuesOf({ issues }: ZodError): string {
  return issues
    .slice(0, 5)
    .map(({ path, message }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`))
    .join('; ')
}
