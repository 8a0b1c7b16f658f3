/** The sentence on why an actor waits, for the top of its view and for lists; and the queues without workers, for Problems. */

import type { ActorView, ListedView } from '#actors/contract/views.ts'
import {
  EXPLAINED_MAX,
  isStuck,
  timeInSentence,
  type UnservedQueue,
  type WhyView,
} from '#actors/contract/waits.ts'
import { useQuery } from '../api/queries.ts'
import { messageOf } from '../ui/states.tsx'
import { ActorLink, formatDuration, formatTime, plural, Text } from '../ui/text.tsx'
import { Line, Name, Thrown } from './actor/status.tsx'

const LIST_EVERY_MS = 5_000

/** Returns the sentence on why an actor waits, with any time in it formatted as the page shows times. */
export function whyText({ sentence, until }: WhyView): string {
  return until === undefined ? sentence : sentence.replace(timeInSentence(until), formatTime(until))
}

/** Loads why each active actor of a list waits, in one request. The result is keyed by the actors' ids. */
export function useWhyEach(actors: readonly ListedView[]): ReadonlyMap<string, WhyView> {
  const addresses = actors
    .flatMap(({ id, status }) => (status === 'active' ? id : []))
    .slice(0, EXPLAINED_MAX)
  const { data = [], error } = useQuery(
    'whyEach',
    { addresses },
    { enabled: addresses.length > 0, everyMs: LIST_EVERY_MS, keepsPrevious: true },
  )
  // While a new list loads, `data` is still that of the previous list, so it is narrowed to the present actors.
  return new Map(
    error === undefined ? data.filter(({ id }) => addresses.includes(id)).map(wait => [wait.id, wait]) : [],
  )
}

export function WhyLine({ actor: { id } }: { actor: ActorView }) {
  const { data: why, error } = useQuery('why', { address: id })
  // The line is there from the beginning, so that the buttons below it do not move.
  if (error !== undefined || why === undefined)
    return (
      <Line
        icon="clock"
        title={<Text>{error === undefined ? '…' : `Why it waits is not known. ${messageOf(error)}`}</Text>}
      />
    )
  // `actor` is where the reason lies: this actor, one of its children, or an actor that it waits for.
  const { kind, actor, isPartial } = why
  const title = (
    <>
      <Name>{whyText(why)}</Name>
      {actor !== id && (
        <div class="small muted">
          See <ActorLink address={actor} />
        </div>
      )}
      {isPartial && <div class="small muted">Not all of its children and linked actors were read.</div>}
    </>
  )
  return (
    <Line tone={isStuck(kind) ? 'warning' : 'neutral'} icon={isStuck(kind) ? 'alert' : 'clock'} title={title}>
      {(kind === 'retry' || kind === 'pausedCall') && actor !== id && <LastError address={actor} />}
    </Line>
  )
}

function LastError({ address }: { address: string }) {
  const step = useQuery('get', { address }).data?.pending?.find(work => work.error !== undefined)
  return step?.error === undefined ? null : <Thrown error={{ ...step.error, stack: step.stack }} />
}

export function UnservedQueues({ queues }: { queues: readonly UnservedQueue[] }) {
  return (
    <ul class="card status" aria-label="Queues without a worker">
      {queues.map(
        ({ queue, computedQueue = '', type, activity, count, isPartial, forMs, example }, index) => (
          <Line
            key={index}
            tone="warning"
            icon="alert"
            title={
              <>
                The queue <Name>{queue ?? computedQueue}</Name> has had no worker for{' '}
                {formatDuration(forMs, 1)}
                <div class="small muted">
                  <Text>{`${type} › ${activity}`}</Text> has {isPartial && 'at least '}
                  {plural(count, 'waiting attempt')}, for example in <ActorLink address={example} />. Start a
                  worker that runs it.
                </div>
              </>
            }
          />
        ),
      )}
    </ul>
  )
}
