/**
 * Chooses the active roots of one version on which changed code is tried. It asks their owner with the verbs for lists,
 * which use indexes, so time and memory do not grow with the number of actors.
 *
 * If there are too many to try all, the sample has the oldest and newest at each waiting point, where a change is most
 * likely to show, and some from each period of start times, which stand for the rest.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import { filledList } from '#actors/contract/filled-page.ts'
import type { Address } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { ActorCount } from '#actors/ports/journal.ts'

export type RunLister = Pick<Api, 'list' | 'count' | 'states'>

export interface SampledRun {
  readonly address: Address
  /** The number of actors that it stands for. */
  readonly weight: number
}

const PERIODS_MAX = 16

/** Yields about `size` runs, and at least two for each waiting point. A run may be yielded twice. */
export async function* sampleOf(
  owner: RunLister,
  { type, version, count }: ActorCount,
  size: number,
  clock: Clock,
): AsyncGenerator<SampledRun> {
  const active = { type, version, status: 'active' } as const
  if (count <= size) return yield* listed(owner, { ...active, limit: size })
  // Sample by period first, since counting by state reads every actor while the journal lacks its indexes.
  yield* byPeriod(owner, active, size / 2, clock)
  const waiting = (await owner.states({ type, version, withTags: true })).filter(point => point.active > 0)
  // The periods have had half of the sample. The oldest and the newest runs at the waiting points get a quarter each.
  const limit = Math.ceil(size / 4 / waiting.length)
  for (const { state } of waiting) {
    const at = state.startsWith('#') ? { tag: state.slice(1) } : { state }
    yield* listed(owner, { ...active, ...at, order: 'oldest', limit })
    yield* listed(owner, { ...active, ...at, order: 'newest', limit })
  }
}

/** Divides the ages of the runs into equal periods, and yields a few runs from each, weighted by its count. */
async function* byPeriod(
  owner: RunLister,
  active: Input<'count'>,
  size: number,
  clock: Clock,
): AsyncGenerator<SampledRun> {
  const now = clock.now()
  const ageOf = async (order: 'oldest' | 'newest') =>
    Math.max(0, now - ((await owner.list({ ...active, order, limit: 1 }))[0]?.startedAt ?? now))
  const [ageMin, ageMax] = [await ageOf('newest'), await ageOf('oldest')]
  const periods = Math.min(PERIODS_MAX, Math.ceil(size / 2))
  // The runs age while the sample is tried, so the bounds must age with them.
  const boundOf = (index: number) =>
    Math.round(ageMin + ((ageMax - ageMin) * index) / periods + Math.max(0, clock.now() - now))
  for (let index = 0; index < periods; index++) {
    // The first and the last period are open, since the owner has a clock of its own.
    const period = () => ({
      ...active,
      ...(index > 0 && { olderThanMs: boundOf(index) + 1 }),
      ...(index < periods - 1 && { newerThanMs: boundOf(index + 1) }),
    })
    const count = await owner.count(period())
    // Changed code often breaks all runs from some age on. A sample from the same end of every period would misjudge
    // their number, always in the same direction. So the ends take turns.
    const order = index % 2 === 0 ? 'oldest' : 'newest'
    if (count > 0) yield* listed(owner, { ...period(), order, limit: Math.ceil(size / periods) }, count)
  }
}

/**
 * Yields one page of a list as sampled runs.
 * @param count the number of actors that the page stands for; default: only its own
 */
async function* listed(owner: RunLister, query: Input<'list'>, count?: number): AsyncGenerator<SampledRun> {
  const page = await filledList(request => owner.list(request), query)
  for (const { id } of page) yield { address: id, weight: (count ?? page.length) / page.length }
}
