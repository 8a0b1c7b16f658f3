/** What "Retry all" would do with the failed actors of a problem: how many it resumes, how many it leaves, and why. */

import { useState } from 'preact/hooks'
import type { ProblemView } from '../../../../../actors/contract/problems.js'
import { retrySummary } from '../../../../../actors/contract/retry-summary.js'
import { call } from '../../api/client.js'
import { useLoaded } from '../../api/queries.js'
import { Loaded } from '../../ui/states.js'
import { ActorLink, formatCount, plural, Text } from '../../ui/text.js'

/** Each takes a request. */
const ACTORS_MAX = 1_000
const REASONS_MAX = 5
/** The smaller sample of an open group is kept up to date. */
const SAMPLE_MS = 30_000

export function RetryPreview({
  problem: { id, type },
  actorsMax = ACTORS_MAX,
}: {
  problem: ProblemView
  actorsMax?: number | undefined
}) {
  // Every dialog asks again, since the cause may have been fixed in between.
  const [openedAt] = useState(Date.now)
  const query = useLoaded(
    ['retryPreview', id, actorsMax, openedAt],
    signal =>
      retrySummary(
        {
          problemMembers: input => call('problemMembers', { ...input, type }, signal),
          previewRetry: input => call('previewRetry', input, signal),
        },
        id,
        actorsMax,
      ),
    { everyMs: actorsMax < ACTORS_MAX && SAMPLE_MS },
  )
  return (
    <Loaded query={query}>
      {({ resumed, left, reasons, published, isPartial }) => (
        <>
          <p>
            {isPartial && `Of the first ${formatCount(resumed + left)}, `}
            <strong>{plural(resumed, 'actor')}</strong> will resume, and <strong>{formatCount(left)}</strong>{' '}
            will be left{left > 0 ? ':' : '.'}
          </p>
          {reasons.slice(0, REASONS_MAX).map(({ count, example, reason }) => (
            <p key={example} class="small">
              {count > 1 && `${formatCount(count)} such as `}
              <ActorLink address={example} />: <Text>{reason}</Text>
            </p>
          ))}
          {reasons.length > REASONS_MAX && (
            <p class="small muted">and {plural(reasons.length - REASONS_MAX, 'other reason')}</p>
          )}
          {published.map(([type, count]) => (
            <p key={type}>
              {plural(count, 'actor')} that will resume published <Text>{type}</Text> after the failure. Check
              that no consumer has compensated for it.
            </p>
          ))}
        </>
      )}
    </Loaded>
  )
}
