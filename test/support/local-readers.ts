/** A cluster whose members run local consumers of the group `readers`. It records what their handlers do. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { GroupState } from '#runtime/features/consumer-groups/group-state.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { Client, Consumer, ConsumerOptions, EventDelivery, RuntimeOptions } from '#runtime/index.ts'
import { BackupFixture } from './bank.ts'
import { owningAll, UNTIL_DRAINED } from './members.ts'
import { serverFor } from './nats/nats-fixture.ts'
import { type News, newsroom, publish } from './newsroom.ts'
import { TIMEOUT_MS } from './timeouts.ts'
import { untilCostly, untilTrue } from './until.ts'

export const GROUP_ADDRESS = 'perdure:group/readers'
export const numbers = (count: number) => Array.from({ length: count }, (_, n) => n)
export const DESKS = numbers(12).map(n => `desk-${n}`)

/** What the handler does with the story `n`. */
export type Work = (delivery: EventDelivery<News>, n: number) => unknown

interface MemberOptions {
  readonly servers?: string
  readonly name?: string
  readonly shards?: number
  readonly limits?: RuntimeOptions['limits']
}

export class LocalReaders {
  readonly fixture: BackupFixture
  readonly url: string
  /** For each desk, the stories whose handlers have returned without having been aborted. */
  readonly handled = new Map(DESKS.map(key => [key, [] as number[]]))
  /** Each overlap of an actor's handlers of which the earlier was not aborted, and each excess of `concurrency`. */
  readonly faults: string[] = []
  work: Work = () => {}
  readonly #running = new Map<string, AbortSignal>()

  private constructor(fixture: BackupFixture, url: string) {
    this.fixture = fixture
    this.url = url
  }

  static async open(t: TestContext): Promise<LocalReaders> {
    const fixture = await BackupFixture.open(t, [newsroom])
    return new LocalReaders(fixture, (await serverFor(t)).url)
  }

  async member(directory: string, { limits, ...cluster }: MemberOptions = {}): Promise<ClusterMember> {
    return (await this.fixture.start(directory, {
      limits: { ...UNTIL_DRAINED, stopMsMax: TIMEOUT_MS, retentionSweepMs: 60_000, ...limits },
      cluster: { servers: this.url, shards: 4, ...cluster },
    })) as ClusterMember
  }

  async consume(client: Client, options: ConsumerOptions = {}): Promise<Consumer> {
    const { concurrency = 16 } = options
    const signals = new Set<AbortSignal>()
    const group = await client.consumerGroup('readers', newsroom)
    const handler = async (delivery: EventDelivery<News>) => {
      const { key, event, signal } = delivery
      if (event.type !== 'story') return
      if (this.#running.get(key)?.aborted === false) this.faults.push(`two handlers of ${key} at once`)
      this.#running.set(key, signal)
      signals.add(signal)
      if ([...signals].filter(({ aborted }) => !aborted).length > concurrency)
        this.faults.push('too many handlers')
      try {
        await this.work(delivery, event.n)
        if (!signal.aborted) this.handled.get(key)!.push(event.n)
      } finally {
        signals.delete(signal)
        if (this.#running.get(key) === signal) this.#running.delete(key)
      }
    }
    return group.consume(handler, { local: true, ...options })
  }

  /** Starts a consumer on each member, and resolves once all hold claims and nothing is pending. */
  async claimAll(members: readonly ClusterMember[], options: ConsumerOptions = {}): Promise<Consumer[]> {
    await owningAll(...members)
    const consumers = await Promise.all(members.map(member => this.consume(member, options)))
    const [first] = members as [ClusterMember]
    await untilCostly(async () => {
      await publishToAll(first, { type: 'rumour' })
      return (await groupState(first)).claims?.length === members.length || undefined
    })
    await untilCostly(async () => (await groupState(first)).pending.length === 0 || undefined)
    return consumers
  }

  untilHandled(count: number): Promise<void> {
    const isReached = () => [...this.handled.values()].flat().length >= count
    return untilTrue(`${count} stories are handled`, isReached, () => JSON.stringify([...this.handled]))
  }

  /** Asserts that each desk's stories up to `count` were handled once and in order. */
  async assertEachOnce(count: number): Promise<void> {
    await this.untilHandled(count * DESKS.length)
    assert.deepEqual(this.faults, [])
    for (const [key, stories] of this.handled) assert.deepEqual(stories, numbers(count), key)
  }
}

export async function publishToAll(client: Client, ...items: readonly (number | News)[]): Promise<void> {
  await Promise.all(DESKS.map(key => publish(client, key, ...items)))
}

export async function groupState({ api }: ClusterMember): Promise<GroupState> {
  return (await api.get({ address: GROUP_ADDRESS }))?.context as GroupState
}

/** A promise that a test resolves to let handlers go on. */
export function gate(): { readonly opened: Promise<void>; open(): void } {
  let open = () => {}
  const opened = new Promise<void>(resolve => {
    open = resolve
  })
  return { opened, open }
}
