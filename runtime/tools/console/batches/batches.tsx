/** Starts batches, and shows their progress. A batch runs in the runtime, so it continues when the page is closed. */
import './batches.css'
import { signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { addressOf } from '#actors/model/address.ts'
import type { BatchInput } from '#runtime/features/batches/batch-workflow.ts'
import { call, newId } from '../api/client.ts'
import { command } from '../api/commands.ts'
import { refresh, useQuery } from '../api/queries.ts'
import { href } from '../links.ts'
import { Button, Progress, type Tone } from '../ui/controls.tsx'
import { confirm, toast } from '../ui/dialog.tsx'
import { formatCount, plural, Text } from '../ui/text.tsx'
import { hasEnded, useBatch } from './outcomes.ts'

export const BATCH_TYPE = 'perdure:batch'
const PROGRESS_MS = 500
/** How long a stop waits for the page of actors that is running. */
const PAGE_WAIT_MS = 15_000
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
 * @param key the key of the first batch
 */
export function batchStarter(list: NonNullable<BatchInput['seen']>, key = newId()) {
  const size = Math.ceil(list.length / Math.ceil(JSON.stringify(list).length / LIST_CHARS_MAX))
  const parts = Array.from({ length: Math.ceil(list.length / size) }, (_, index) => ({
    address: addressOf(BATCH_TYPE, index === 0 ? key : `${key}-${index + 1}`),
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
    { type: BATCH_TYPE, status: 'active', limit: started.value.length + OTHERS_MAX + 1 },
    { everyMs: 5_000 },
  )
  const others = (running.data ?? [])
    .filter(({ id }) => !started.value.some(batch => batch.address === id))
    .map(({ id, key }) => ({ address: id, title: `Batch ${key}` }))
  return (
    <>
      {[...started.value, ...others.slice(0, OTHERS_MAX)].map(batch => (
        <BatchProgress key={batch.address} batch={batch} />
      ))}
      {others.length > OTHERS_MAX && <a href={href.batches()}>More batches are running.</a>}
    </>
  )
}

function BatchProgress({ batch: { address, title, expected } }: { batch: Started }) {
  const { data: batch, error } = useBatch(address, PROGRESS_MS)
  const view = batch?.actor
  const isOver = hasEnded(batch)
  const { matched = 0, applied = 0, skipped = 0, failed = 0, unknown = 0, failure } = batch?.counts ?? {}
  const handled = applied + skipped + failed
  // A batch finds its actors page by page, so `matched` grows while it runs, and `expected` is the better total at
  // first.
  const total = isOver && view?.status === 'done' ? handled : Math.max(expected ?? 0, matched)
  const lastFailure = error?.message ?? Object(view?.error).message ?? failure
  const tone: Tone = !isOver
    ? 'info'
    : view?.status === 'done' && failed + skipped === 0
      ? 'success'
      : 'warning'
  const dismiss = () => {
    started.value = started.value.filter(batch => batch.address !== address)
  }
  useEffect(() => void (isOver && refresh()), [isOver])
  // This is another user's batch, on a type that the present user may not see.
  if (expected === undefined && Object(error).status === 403) return null
  const counts = Object.entries({ applied, skipped, failed, unknown }).filter(
    ([name, count]) => count > 0 || name === 'applied',
  )
  return (
    <section class="card batch" data-tone={tone} aria-label={title}>
      <div class="batch-heading">
        <a href={href.actor(address)}>
          <Text>{title}</Text>
        </a>
        <span class="muted" role="status">
          {isOver ? ENDS[view!.status] : view?.quarantine ? 'Paused' : 'Running'}:{' '}
          {counts.map(([name, count]) => `${formatCount(count)} ${name}`).join(', ')}, of{' '}
          {plural(total, 'actor')}
          {expected === undefined && ' found so far'}
        </span>
        {isOver && skipped + failed > 0 && <a href={href.actor(address)}>See which were left</a>}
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

/**
 * Stops a batch. A termination would drop the result of the running page, although its actors get the operation. So
 * the batch is paused first, which stores that result in the history, and begins no further page.
 */
async function stopBatch(address: string, reason: string): Promise<void> {
  let actor = await call('get', { address })
  if (actor?.status === 'active' && actor.quarantine === undefined)
    await command('quarantine', { address, reason })
  const deadline = performance.now() + PAGE_WAIT_MS
  while (actor?.status === 'active' && performance.now() < deadline) {
    actor = await call('get', { address })
    if (!actor?.pending?.some(({ state }) => state === 'running')) break
    await new Promise(resolve => setTimeout(resolve, PROGRESS_MS))
  }
  if (actor?.status === 'active') await command('terminate', { address, reason })
  toast(actor?.status === 'done' ? 'The batch had finished already.' : 'The batch is stopped.')
}

export function StopBatch({ address, isSmall }: { address: string; isSmall?: boolean }) {
  const stop = () => {
    confirm({
      title: 'Stop the batch?',
      body: <p>It finishes the actors that it is working on, goes on to no others, and undoes nothing.</p>,
      action: 'Stop',
      isDangerous: true,
      reason: 'optional',
      run: reason => stopBatch(address, reason || 'stopped in the console'),
    })
  }
  return (
    <Button isSmall={isSmall} verb="terminate" variant="danger" onClick={stop}>
      Stop
    </Button>
  )
}

const ENDS = { active: '', done: 'Finished', error: 'Failed', stopped: 'Stopped' }
