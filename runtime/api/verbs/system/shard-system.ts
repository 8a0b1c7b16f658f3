/** The verb `system` on one journal, with or without its runtime. It reads the records of schedules and consumer groups, and no others. */

import { joined } from '#actors/codec/split-bytes.ts'
import type { StuckGroup } from '#actors/contract/problems.ts'
import type { GroupView, ScheduleView, SystemView } from '#actors/contract/system.ts'
import { type Address, idOf } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal, TimeSliced } from '#actors/ports/journal.ts'
import { defined } from '#actors/util/defined.ts'
import { readableState } from '#machines/index.ts'
import { WaitingCommands } from '#runtime/core/engine/index.ts'
import { journalPage } from '#runtime/core/shard/journal-events.ts'
import { GROUP_TYPE } from '#runtime/features/consumer-groups/group-actor.ts'
import { acknowledgedOffsets, PENDING_MAX } from '#runtime/features/consumer-groups/group-offsets.ts'
import type { GroupState } from '#runtime/features/consumer-groups/group-state.ts'
import { SCHEDULE_TYPE } from '#runtime/features/schedules/schedule-actor.ts'
import { nextTickOf } from '#runtime/features/schedules/ticks.ts'
import type { ScheduleContext } from '#runtime/features/schedules/types.ts'
import { LagCounter } from './lag.ts'
import { queuedEventsIn } from './queued-events.ts'
import { listedSources, sourceViews } from './sources.ts'

/** Schedules, and consumer groups, that a response has at most. */
export const LISTED_MAX = 200
const TICKS_SHOWN = 3

interface SystemDeps {
  journal(): Journal
  now(): number
  /** The clock of a running runtime. With it, lags are counted only until a deadline. */
  readonly clock?: Clock
  scan<Result>(slices: TimeSliced<Result>): Promise<Result>
}

/**
 * Returns a function that reads the stored part of the response.
 * @param queued returns the events that wait for room in their actors. By default they are read from the journal.
 */
export function storedSystem(
  { journal, now, clock, scan }: SystemDeps,
  queued = () => new WaitingCommands(journal()),
): () => Promise<SystemView> {
  const lags = new LagCounter((type, after) => scan(pageSlice(journal, type, after)), clock)
  return async () => {
    const schedules = await scan(viewsOf(SCHEDULE_TYPE, journal, scheduleView))
    const groups = await scan(viewsOf(GROUP_TYPE, journal, groupView))
    // Only the journal of a cluster's shard has a `logPosition`. Its groups read all shards, so their lag cannot be
    // counted here.
    const isOwnLog = journal().logPosition === undefined
    return {
      at: now(),
      schedules: schedules.views,
      ...listedSources(sourceViews(journal())),
      ...queuedEventsIn(queued()),
      groups: isOwnLog ? await lags.withLag(groups.views) : groups.views,
      notices: [schedules, groups].flatMap(({ type, isCut }) => (isCut ? cutNotice(type) : [])),
    }
  }
}

export function cutNotice(type: string): string {
  const what = type === GROUP_TYPE ? 'consumer groups' : 'schedules'
  return `Only the first ${LISTED_MAX} ${what} are listed. 'perdure list ${type}' lists all of them.`
}

/** Lets other work run before it reads. */
export function* pageSlice(journal: () => Journal, type: string, after: string) {
  yield
  return journalPage(journal(), type, after)
}

type ViewOf<View> = (address: Address, context: unknown, value: unknown) => View | undefined

function* viewsOf<View>(type: string, journal: () => Journal, viewOf: ViewOf<View>) {
  const listed = yield* journal().listing({ type, roots: true, status: 'active', limit: LISTED_MAX + 1 })
  const views: View[] = []
  for (const { address, value } of listed.slice(0, LISTED_MAX)) {
    const state = journal().read(address)?.record.state
    const view = state && viewOf(address, readableState(joined(state), value).context, value)
    if (view !== undefined) views.push(view)
    yield
  }
  return { type, views, isCut: listed.length > LISTED_MAX }
}

const scheduleView: ViewOf<ScheduleView> = (address, context, value) => {
  // The actor of a removed schedule stays active, with its region `clock` in the state `removed`.
  if ((value as { readonly clock?: unknown }).clock === 'removed') return undefined
  const { id, plan, next, paused, last, started, skipped, failed, failure } = context as ScheduleContext
  const ticks: number[] = []
  const nextTick = nextTickOf(plan.pattern)
  for (let tick = paused === undefined ? next : undefined; tick !== undefined; tick = nextTick(tick))
    if (ticks.push(tick) === TICKS_SHOWN) break
  const { cron, timeZone } = plan.pattern
  const counts = { started, skipped, failed }
  return {
    id,
    address,
    type: plan.type,
    cron,
    timeZone,
    ticks,
    ...counts,
    ...defined({ paused, last, failure }),
  }
}

const groupView: ViewOf<GroupView> = (address, context) => {
  const { source, offset, handled, deadLettered, pending, syncedAt, shards, isDraining, behind } =
    context as GroupState
  // A group without a source has been removed.
  if (source === undefined) return undefined
  return {
    name: idOf(address).key,
    address,
    ...source,
    offset,
    handled,
    deadLettered,
    pending: pending.length,
    retrying: pending.filter(event => event.failures !== undefined).length,
    // A group that `isDraining` still reads the cluster's stream at `offset`, and has not reached `shards` yet.
    ...defined({ syncedAt, shards: isDraining ? undefined : shards, behind: behind?.length || undefined }),
  }
}

/**
 * The groups with the offsets up to which they have acknowledged all events. So their lag includes what a dead consumer
 * has read.
 */
export function* acknowledgedGroups(journal: Journal): TimeSliced<GroupView[]> {
  const { views } = yield* viewsOf(
    GROUP_TYPE,
    () => journal,
    (address, context, value) => {
      const group = groupView(address, context, value)
      return group && { ...group, shards: acknowledgedOffsets(context as GroupState) }
    },
  )
  return views
}

/** @param ofType only the groups that read this type */
export function* stuckGroups(journal: Journal, ofType: string | undefined): TimeSliced<StuckGroup[]> {
  const { views } = yield* viewsOf(GROUP_TYPE, () => journal, stuckGroupView)
  return views.filter(({ type }) => type === (ofType ?? type))
}

const stuckGroupView: ViewOf<StuckGroup> = (address, context, value) => {
  const group = groupView(address, context, value)
  if (group === undefined) return undefined
  const { name, type, retrying, pending, behind = 0 } = group
  // A group reads no further once it has `PENDING_MAX` unacknowledged events, or has passed over the events of that
  // many slow actors (`behind`).
  const isFull = Math.max(pending, behind) >= PENDING_MAX
  const stuck = (context as GroupState).pending.flatMap(({ isStuck, offset }) => (isStuck ? offset : []))
  return retrying > 0 || isFull
    ? { name, type, retrying, isFull, ...(stuck.length > 0 && { stuck }) }
    : undefined
}
