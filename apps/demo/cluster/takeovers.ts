/** Observes which member owns which shards, before a kill and after it. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from 'perdure'

/** The owner of each shard, by its number. */
export type Owners = readonly (string | undefined)[]

export interface Takeover {
  readonly killed: string
  readonly before: Owners
  readonly after: Owners
}

const POLL_MS = 100
const WAIT_MS_MAX = 60_000

/**
 * Waits until every shard has an owner and the condition holds. After a minute, or an interruption, it returns what it
 * saw last.
 */
export async function ownersOnce(
  client: Client,
  holds: (owners: Owners) => boolean,
  signal: AbortSignal | undefined,
): Promise<Owners> {
  let owners: Owners = []
  for (
    const until = performance.now() + WAIT_MS_MAX;
    performance.now() < until && !signal?.aborted;
    await sleep(POLL_MS)
  ) {
    // The client answers this request itself; the host is not used.
    const response = await client.fetch(new Request('http://localhost/system'))
    if (!response.ok) continue
    const { system } = (await response.json()) as { system: { cluster?: { shards: { owner?: string }[] } } }
    if (system.cluster === undefined) continue
    owners = system.cluster.shards.map(({ owner }) => owner)
    if (!owners.includes(undefined) && holds(owners)) break
  }
  return owners
}
