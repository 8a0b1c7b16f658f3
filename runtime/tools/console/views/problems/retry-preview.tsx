/** What a retry would do with failed actors: how many it resumes, how many it leaves, and why. */

import type { Signal } from '@preact/signals'
import { useState } from 'preact/hooks'
import type { Target } from '#actors/contract/decide-each.ts'
import type { ProblemView } from '#actors/contract/problems.ts'
import { retrySummary } from '#actors/contract/retry-summary.ts'
import type { BatchOperation } from '#actors/model/command.ts'
import { call, newId } from '../../api/client.ts'
import { useLoaded } from '../../api/queries.ts'
import { Loaded } from '../../ui/states.tsx'
import { ActorLink, formatCount, plural, Text } from '../../ui/text.tsx'

/** At most this many actors are previewed, because each takes a request. An open group has a smaller sample. */
const ACTORS_MAX = 1_000
const SAMPLE_ACTORS = 100
const REASONS_MAX = 5
/** How often the preview of an open group is repeated. It covers fewer actors than a dialog's, which is made once. */
const SAMPLE_MS = 30_000

/**
 * The names of the steps that the operator has marked as harmless. A retry does not resume an actor that ran further
 * steps after its failure, unless those steps are marked as harmless.
 */
export type Harmless = Signal<readonly string[] | undefined>

export interface PreviewProps {
  /** The actors of a dialog, or the problem of an open group. */
  readonly actors: readonly Target[] | Pick<ProblemView, 'id' | 'type' | 'count'>
  /** The steps that the operator has marked as harmless. Without this signal, no steps can be marked. */
  readonly harmless?: Harmless | undefined
}

export function RetryPreview({ actors, harmless }: PreviewProps) {
  const marked = harmless?.value
  const isSample = 'id' in actors
  // Every dialog asks again, since the cause may have been fixed in between.
  const [previewId] = useState(newId)
  const load = async (signal: AbortSignal) => {
    const sample = isSample
      ? await call('problemMembers', { id: actors.id, type: actors.type, limit: SAMPLE_ACTORS }, signal)
      : actors.slice(0, ACTORS_MAX)
    return retrySummary(sample, address => call('previewRetry', { address, harmless: marked }, signal))
  }
  const query = useLoaded(['retryPreview', previewId, marked], load, {
    everyMs: isSample && SAMPLE_MS,
    keepsPrevious: harmless !== undefined,
  })
  const count = isSample ? actors.count : actors.length
  return (
    <Loaded query={query}>
      {({ resumed, left, reasons, published, steps }) => (
        <>
          <p>
            {resumed + left < count && `Of the first ${formatCount(resumed + left)}, `}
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
          {harmless && <HarmlessSteps steps={steps} harmless={harmless} />}
        </>
      )}
    </Loaded>
  )
}

function HarmlessSteps({ steps, harmless }: { steps: readonly string[]; harmless: Harmless }) {
  const marked = harmless.value ?? []
  const names = [...new Set([...steps, ...marked])].sort()
  const toggle = (name: string) => {
    harmless.value = marked.includes(name) ? marked.filter(other => other !== name) : [...marked, name]
  }
  if (names.length === 0) return null
  return (
    <div class="notice stack consent" data-tone="warning">
      {names.map(name => (
        <label key={name}>
          <input type="checkbox" checked={marked.includes(name)} onChange={() => toggle(name)} />
          <strong>
            <Text>{`${name} is harmless`}</Text>
          </strong>
        </label>
      ))}
      <p>
        Mark a step only if it undid nothing and may run again, like a notice. After a refund, a resumed order
        would ship unpaid.
      </p>
    </div>
  )
}

export function retryOperation({ value: harmless }: Harmless): BatchOperation {
  return { retry: harmless === undefined ? true : { harmless } }
}
