/** Starts batches, and shows their progress. A batch runs in the runtime, so it continues when the page is closed. */
import './batches.css'
import { signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { ActorView } from '#actors/contract/views.ts'
import { addressOf } from '#actors/model/address.ts'
import type { BatchInput, StoredCounts } from '#runtime/features/batches/batch-workflow.ts'
import { newId } from '../api/client.ts'
import { command } from '../api/commands.ts'
import { refresh, useQuery } from '../api/queries.ts'
import { href } from '../links.ts'
import { Button, Progress, type Tone } from '../ui/controls.tsx'
import { confirm } from '../ui/dialog.tsx'
import { formatCount, Text } from '../ui/text.tsx'

export const BATCH_TYPE = 'perdure:batch'
const PROGRESS_MS = 500
/** Batches that were started elsewhere are shown too, up to this many. */
const OTHERS_MAX = 3
/** Half of the default `payloadBytesMax`, since the actors of one part may have longer keys than the others. */
const LIST_CHARS_MAX = 256 * 1024

interface Started {
  readonly address: string
  readonly title: string
  /** The number of actors that was shown before the start. */
  readonly expected?: number
}

/** The batches that were started from this page. Each is shown until the user dismisses it. */
const started = signal<readonly Started[]>([])

/**
 * Returns a function that starts a batch on these actors once, however often it is called after a lost response. A list
 * that is too long for one input is divided among several batches.
 */
export function batchStarter(list: NonNullable<BatchInput['seen']>) {
  const size = Math.ceil(list.length / Math.ceil(JSON.stringify(list).length / LIST_CHARS_MAX))
  const parts = Array.from({ length: Math.ceil(list.length / size) }, (_, index) => ({
    address: addressOf(BATCH_TYPE, newId()),
    seen: list.slice(index * size, (index + 1) * size),
  }))
  return async (name: string, input: BatchInput, reason: string | undefined): Promise<void> => {
    for (const [index, { address, seen }] of parts.entries()) {
      // All clients start a batch with this command id. A repeat for the same address is then a harmless duplicate.
      await command('start', { address, input: { ...input, seen }, id: 'batch', reason })
      const title = parts.length === 1 ? name : `${name}, part ${index + 1} of ${parts.length}`
      const others = started.value.filter(batch => batch.address !== address)
      started.value = [...others, { address, title, expected: seen.length }]
    }
  }
}

export function Batches() {
  const running = useQuery(
    'list',
    { type: BATCH_TYPE, status: 'active', limit: OTHERS_MAX },
    { everyMs: 5_000 },
  )
  const others = (running.data ?? [])
    .filter(({ id }) => !started.value.some(batch => batch.address === id))
    .map(({ id, key }) => ({ address: id, title: `Batch ${key}` }))
  return (
    <>
      {[...started.value, ...others].map(batch => (
        <BatchProgress key={batch.address} batch={batch} />
      ))}
    </>
  )
}

function BatchProgress({ batch: { address, title, expected } }: { batch: Started }) {
  const { data: view, error } = useQuery('get', { address }, { everyMs: PROGRESS_MS, isFinal: hasEnded })
  const isOver = hasEnded(view)
  const {
    matched = 0,
    applied = 0,
    skipped = 0,
    failed = 0,
    failure,
  } = Object(view?.context) as Partial<StoredCounts>
  const handled = applied + skipped + failed
  // A batch finds its actors page by page, so `matched` grows while it runs, and `expected` is the better total at
  // first.
  const total = isOver && view?.status === 'done' ? handled : Math.max(expected ?? 0, matched)
  const lastFailure = error?.message ?? Object(view?.error).message ?? failure
  const tone: Tone = !isOver ? 'info' : view?.status === 'done' && failed === 0 ? 'success' : 'warning'
  const dismiss = () => {
    started.value = started.value.filter(batch => batch.address !== address)
  }
  useEffect(() => void (isOver && refresh()), [isOver])
  // This is another user's batch, on a type that the present user may not see.
  if (expected === undefined && Object(error).status === 403) return null
  const counts = Object.entries({ applied, skipped, failed }).filter(
    ([name, count]) => count > 0 || name === 'applied',
  )
  return (
    <section class="card batch" data-tone={tone} aria-label={title}>
      <div class="batch-heading">
        <a href={href.actor(address)}>
          <Text>{title}</Text>
        </a>
        <span class="muted" role="status">
          {isOver ? `${ENDS[view!.status]}: ` : `${formatCount(handled)} of ${formatCount(total)}: `}
          {counts.map(([name, count]) => `${formatCount(count)} ${name}`).join(', ')}
        </span>
        {isOver ? (
          <Button isSmall variant="quiet" icon="close" aria-label="Dismiss" onClick={dismiss} />
        ) : (
          <StopBatch address={address} isSmall />
        )}
      </div>
      <Progress value={total === 0 && isOver ? 1 : handled} max={total} label="Progress" />
      {lastFailure !== undefined && (
        <p class="small muted">
          Last failure: <Text>{String(lastFailure)}</Text>
        </p>
      )}
    </section>
  )
}

export function StopBatch({ address, isSmall }: { address: string; isSmall?: boolean }) {
  const stop = () => {
    confirm({
      title: 'Stop the batch?',
      body: <p>It goes on to no further actors, and undoes nothing.</p>,
      action: 'Stop',
      isDangerous: true,
      reason: 'optional',
      run: reason => command('terminate', { address, reason: reason || 'stopped in the console' }),
      done: 'The batch is stopped.',
    })
  }
  return (
    <Button isSmall={isSmall} verb="terminate" variant="danger" onClick={stop}>
      Stop
    </Button>
  )
}

const ENDS = { active: '', done: 'Finished', error: 'Failed', stopped: 'Stopped' }

export function hasEnded(view: ActorView | undefined): boolean {
  return view !== undefined && view.status !== 'active'
}
