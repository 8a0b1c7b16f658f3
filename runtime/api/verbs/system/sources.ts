/** The sources whose home is one shard, and what `doctor` says about sources. */

import type { Finding, SourceView, SystemView } from '#actors/contract/system.ts'
import { sourcesIn } from '#actors/model/source.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { defined } from '#actors/util/defined.ts'
import type { AttachedReader } from '#runtime/core/engine/index.ts'
import { plural } from '#runtime/core/util/plural.ts'
import { sourceAdvice, sourceText } from '#runtime/core/views/source-text.ts'

export const SOURCES = 'sources'
const LAG_MS_MAX = 5 * 60_000
/** For this long, missed messages are a warning. */
const MISSED_MS = 7 * 24 * 3_600_000

/**
 * Lists the sources whose progress the journal has. Each counts as `stopped`, unless one of `readers` is reading it.
 */
export function sourceViews(journal: Journal, readers?: ReadonlyMap<string, AttachedReader>): SourceView[] {
  const views = new Map<string, SourceView>()
  for (const [name, { stream, sequence, missed, missedAt, subjects }] of sourcesIn(journal.taken()))
    views.set(name, { name, stream, state: 'stopped', sequence, missed, ...defined({ missedAt, subjects }) })
  for (const [name, reader] of readers ?? []) views.set(name, reader.view())
  return [...views.values()]
}

/** The field `sources` of a response, which is absent without any. */
export function listedSources(sources: readonly SourceView[]): { sources?: SourceView[] } {
  return sources.length === 0 ? {} : { sources: sources.toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
}

export function sourceFindings({ at, sources = [] }: SystemView): Finding[] {
  return sources.flatMap((source): Finding[] => {
    const { name, stream, missed, missedAt } = source
    const advice = sourceAdvice(source)
    const status = {
      about: SOURCES,
      verdict: verdictOf(source, at),
      found: sourceText(source),
      ...defined({ advice }),
    }
    if (missedAt === undefined) return [status]
    const loss: Finding = {
      about: SOURCES,
      verdict: at - missedAt < MISSED_MS ? STORED_NAME.warning : 'note',
      found: `'${name}' has missed up to ${plural(missed, 'message')} that the stream removed unread, last noticed at ${new Date(missedAt).toISOString()}`,
      advice: `publish them again, and let ${stream} keep its messages longer`,
    }
    return [status, loss]
  })
}

function verdictOf({ state, problem, oldestAt }: SourceView, now: number): Finding['verdict'] {
  if (problem !== undefined) return 'bad'
  if (state !== 'reading') return 'note'
  return now - (oldestAt ?? now) > LAG_MS_MAX ? STORED_NAME.warning : 'good'
}
