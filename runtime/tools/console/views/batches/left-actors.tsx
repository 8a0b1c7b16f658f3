/** Names the actors that a batch has skipped or failed on, and runs the batch again on the skipped ones. */
import type { ComponentChildren } from 'preact'
import { decideEach, membersOf, seenList, type Target } from '#actors/contract/decide-each.ts'
import { addressOf, idOf } from '#actors/model/address.ts'
import { seenOf } from '#actors/model/seen.ts'
import type { BatchInput } from '#runtime/features/batches/batch-workflow.ts'
import { call } from '../../api/client.ts'
import { useLoaded, useQuery } from '../../api/queries.ts'
import { BATCH_TYPE, batchStarter } from '../../batches/batches.tsx'
import { type Batch, hasEnded, readLeftActors } from '../../batches/outcomes.ts'
import { href, navigate } from '../../links.ts'
import { ActionButton, confirm } from '../../ui/dialog.tsx'
import { Loaded } from '../../ui/states.tsx'
import { ActorLink, formatCount, plural, Text } from '../../ui/text.tsx'
import { hasRedacted, Json } from '../../ui/values.tsx'
import { Card } from '../../ui/view.tsx'
import { Targets } from '../bulk.tsx'

const SHOWN_MAX = 200

/** @param input what the batch was started with, if its history still has that */
export function LeftActors({ batch, input }: { batch: Batch; input: BatchInput | undefined }) {
  const { id: address } = batch.actor
  const { skipped, failed } = batch.counts
  // The whole history is read, so that is done once, when the batch has ended.
  const isWanted = hasEnded(batch) && skipped + failed > 0
  const query = useLoaded(['leftActors', address], signal => readLeftActors(address, signal), {
    everyMs: false,
    enabled: isWanted,
  })
  if (!isWanted) return null
  return (
    <Loaded query={query}>
      {names => (
        <>
          <Names title="Skipped actors" names={names.skipped} count={skipped}>
            <p>
              These had changed, or no longer matched, when their turn came. The batch has left them as they
              were.
            </p>
            {input && names.skipped.length > 0 && (
              <RunAgain batch={address} input={input} actors={names.skipped} />
            )}
          </Names>
          <Names title="Failed actors" names={names.failed} count={failed} />
        </>
      )}
    </Loaded>
  )
}

interface NamesProps {
  readonly title: string
  readonly names: readonly string[]
  readonly count: number
  readonly children?: ComponentChildren
}

function Names({ title, names, count, children }: NamesProps) {
  if (count === 0) return null
  return (
    <Card title={title}>
      <div class="stack">
        <ul class="targets" tabIndex={0} aria-label={title}>
          {names.slice(0, SHOWN_MAX).map(address => (
            <li key={address}>
              <ActorLink address={address} />
            </li>
          ))}
          {names.length > SHOWN_MAX && <li>and {formatCount(names.length - SHOWN_MAX)} more</li>}
          {count > names.length && (
            <li>{plural(count - names.length, 'actor')} that the history does not name</li>
          )}
        </ul>
        {children}
      </div>
    </Card>
  )
}

function RunAgain({ batch, input, actors }: { batch: string; input: BatchInput; actors: readonly string[] }) {
  // The key of the second batch follows from the first, so that two operators cannot both run it.
  const key = `${idOf(batch).key}-again`
  const address = addressOf(BATCH_TYPE, key)
  const { data: second, isLoaded } = useQuery('get', { address })
  const { query, order } = input
  const ask = async () => {
    if (hasRedacted([query, order]))
      throw new Error('this batch has redacted fields, so the page cannot repeat it')
    const targets = await readTargets(actors, query)
    if (targets.length === 0) throw new Error('none of the skipped actors is left to act on')
    const start = batchStarter(seenList(targets), key)
    confirm({
      title: `Run the batch again on ${plural(targets.length, 'skipped actor')}?`,
      body: (
        <>
          <p>Check first that they still need the operation. Those that no longer match are skipped again.</p>
          <Json value={order} />
          <Targets targets={targets} />
        </>
      ),
      action: 'Run again',
      reason: 'optional',
      async run(reason) {
        await start(`Batch ${key}`, { query, order }, reason || undefined)
        navigate(href.actor(address))
      },
    })
  }
  if (!isLoaded) return null
  return (
    <p>
      {second === undefined ? (
        <ActionButton verb="start" icon="retry" run={ask}>
          Run again on these
        </ActionButton>
      ) : (
        <>
          The batch{' '}
          <a href={href.actor(address)}>
            <Text>{key}</Text>
          </a>{' '}
          has run again on these.
        </>
      )}
    </p>
  )
}

/** Reads the present states of these actors. It leaves out those that are gone, or no longer have the problem. */
async function readTargets(
  actors: readonly string[],
  { type, problem }: BatchInput['query'],
): Promise<Target[]> {
  if (problem !== undefined) {
    const wanted = new Set(actors)
    const members = await membersOf(problem, page => call('problemMembers', { ...page, type }))
    return members.filter(({ address }) => wanted.has(address))
  }
  const states = new Map<string, string>()
  const errors = await decideEach(
    actors.map(address => ({ address })),
    async ({ address }) => {
      const actor = await call('get', { address })
      if (actor !== undefined) states.set(address, seenOf(actor))
    },
  )
  if (errors.size > 0) throw errors.values().next().value
  return actors
    .filter(address => states.has(address))
    .map(address => ({ address, seen: states.get(address) }))
}
