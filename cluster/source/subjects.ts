/** Compares the subject filters of a source with the subjects of its stream. Both may have wildcards. */

import type { StreamConfig } from '@nats-io/jetstream'

/**
 * Returns the subjects that a stream's messages can have. If it copies or renames messages, they may have any subject.
 */
export function storedSubjects({ subjects, sources, subject_transform }: StreamConfig): readonly string[] {
  return subjects === undefined || sources?.length || subject_transform ? ['>'] : subjects
}

/**
 * Returns how many of the subjects that `pattern` stands for are matched by the filter. In both, `*` stands for one
 * token, and `>` for all remaining tokens. For the pattern `orders.*`, the filter `orders.>` matches all, `orders.paid`
 * matches some, and `users.*` matches none.
 */
export function matchOf(filter: string, pattern: string): 'all' | 'some' | 'none' {
  const [wanted, stored] = [filter.split('.'), pattern.split('.')]
  let match: 'all' | 'some' = 'all'
  for (const [index, token] of wanted.slice(0, stored.length).entries()) {
    if (token === '>') return match
    if (stored[index] === '>') return 'some'
    if (token === '*' || token === stored[index]) continue
    if (stored[index] !== '*') return 'none'
    match = 'some'
  }
  return wanted.length === stored.length ? match : 'none'
}
