/**
 * Moves consumer groups to the event logs that a restore writes. The restore passes in the events in their new order,
 * and only the offsets that a group or one of its dead letters refers to are kept.
 *
 * A group may have read several former logs to different points, so what it has read is no prefix of a new log. Its new
 * offset is therefore before the first event that it has not read, and the later events that it has read are marked
 * (`PublishedEvent.groups`).
 */
import { type Address, idOf, typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { PublishedEvent } from '#actors/model/commit.ts'
import {
  eventIdOf,
  inShard,
  isAfter,
  isRootOfType,
  parseOffset,
  START_OFFSET,
  shardIn,
} from '#actors/ports/event-log.ts'
import { actorHashOf, GROUP_TYPE, type GroupEvent, isWanted, restoredKeyOf } from './group-actor.ts'
import { acknowledgedOffsets } from './group-offsets.ts'
import type { GroupSource, GroupState } from './group-state.ts'
import { isAfterCut, mayAwaitInStream } from './legacy.ts'

/** `id` gives an event's place in a former log, and `originalId` its idempotency keys. */
interface Ids {
  readonly id: string
  readonly originalId: string
}

export interface OldEvent extends PublishedEvent {
  /**
   * The event's ids in the log of an embedded runtime or a cluster's stream (`inLog`), and in a shard's (`inJournal`).
   */
  readonly inLog?: Ids | undefined
  readonly inJournal?: Ids
  /** For an event of the stream: as in `LoggedEvent`. */
  readonly entry?: string
}

/** Where an event is now. Undefined where it was left out. */
interface NewOffsets {
  readonly journal: string | undefined
  readonly stream: string | undefined
}

interface Logs {
  readonly isFromCluster: boolean
  /** By former shard, the first position that the backup has. */
  readonly historyFrom: readonly number[]
  /** The offset before the first event of each new journal. */
  readonly start: string
  /** Absent for an embedded runtime. */
  readonly cluster?:
    | { readonly shards: number; readonly incarnation: number; readonly streamStart: string }
    | undefined
}

interface Group {
  readonly key: string
  readonly state: GroupState
  readonly source: GroupSource
  /** A group reads the stream if its consumers may know no other log of a cluster. */
  readonly log: keyof NewOffsets
  /** The group's offset in each new log. `stopped` has the logs in which an unread event has stopped that offset. */
  readonly offsets: string[]
  readonly stopped: Set<number>
  /** New offsets by old id, for pending events and dead letters; undefined until the event is found. */
  readonly referenced: Map<string, string | undefined>
}

/**
 * Writes an event to the new logs with these further fields, and returns its offsets there.
 * @param neededIn the logs in which a group still needs the event, which must keep it even if its actor was removed
 */
type Write = (
  fields: Pick<PublishedEvent, 'originalId' | 'groups'>,
  neededIn: ReadonlySet<keyof NewOffsets>,
) => NewOffsets

export class OffsetTranslation {
  readonly #logs: Logs
  readonly #groups = new Map<Address, Group>()
  /** Groups that read only the stream, which lacks events that they have not read. */
  readonly #incomplete = new Set<Group>()
  #missing = 0

  constructor(logs: Logs) {
    this.#logs = logs
  }

  get groups(): number {
    return this.#groups.size
  }

  addGroup(address: Address, state: GroupState): void {
    const { source, shards, pending } = state
    if (source === undefined) return
    const { isFromCluster, start, cluster } = this.#logs
    // A group that has read only a cluster's stream (legacy.ts) gets an offset in the stream of the new cluster.
    const staysInStream = cluster !== undefined && isFromCluster && shards === undefined
    const starts =
      cluster === undefined
        ? [start]
        : Array.from({ length: cluster.shards }, (_, shard) => inShard(start, shard))
    this.#groups.set(address, {
      key: restoredKeyOf(idOf(address).key, state),
      state,
      source,
      log: staysInStream ? 'stream' : 'journal',
      offsets: staysInStream ? [cluster.streamStart] : starts,
      stopped: new Set(),
      referenced: new Map(
        pending
          .filter(event => event.retried?.copy === undefined)
          .map(event => [eventIdOf(event.offset), undefined]),
      ),
    })
  }

  /** Notes the event that a group's dead letter refers to. Call it after `addGroup` for that group. */
  addDeadLetter(command: Command): void {
    const offset = offsetToRead(command)
    if (offset !== undefined) this.#groups.get(command.target)?.referenced.set(eventIdOf(offset), undefined)
  }

  /**
   * Writes one event to the new logs through `write`, and advances the offsets of the groups that have read it.
   * @param shard the event's new shard
   */
  move(event: OldEvent, shard: number, write: Write): void {
    const { inLog, inJournal } = event
    const originalId = (inLog ?? inJournal)?.originalId
    // Before the write: find the groups that still need the event, and the annotations that must be stored with it.
    const annotations: Record<string, { isRead?: boolean; id?: string }> = {}
    const neededIn = new Set<keyof NewOffsets>()
    for (const group of this.#groups.values()) {
      const { source, key, log, stopped } = group
      if (!isRootOfType(event.address, source.type) || !isWanted(source, event.event.type)) continue
      if (inLog === undefined && mayAwaitInStream(group.state, event.at)) this.#incomplete.add(group)
      const unread = unreadAs(event, group)
      const needed = unread ?? referencedAs(event, group)
      // The stream is a single log, which has the index 0 in `offsets` and `stopped`.
      if (unread !== undefined) stopped.add(log === 'stream' ? 0 : shard)
      if (needed !== undefined) neededIn.add(log)
      if (log === 'stream') continue
      // A redelivery must keep its idempotency key. So the event gets an annotation if this group knows it by another
      // id than `originalId`.
      const id = needed && (event.groups?.[key]?.id ?? needed.originalId)
      if (id !== undefined && id !== originalId) annotations[key] = { id }
      // The group has read this event, but its offset has stopped at an earlier one. The annotation makes it skip the
      // event.
      if (unread === undefined && stopped.has(shard)) annotations[key] = { ...annotations[key], isRead: true }
    }
    const written = write(
      { originalId, groups: Object.keys(annotations).length > 0 ? annotations : undefined },
      neededIn,
    )
    for (const group of this.#groups.values()) {
      // After the write: note the new offset of a pending event or a dead letter, and advance each group that has not
      // stopped.
      const [offset, index] = [written[group.log], group.log === 'stream' ? 0 : shard]
      if (offset === undefined) continue
      const referenced = referencedAs(event, group)
      if (referenced !== undefined) group.referenced.set(referenced.id, offset)
      if (!group.stopped.has(index)) group.offsets[index] = offset
    }
  }

  /**
   * Notes that the former stream has left out events of that actor's type, so groups that have yet to read there lack
   * them.
   */
  addNotice(address: Address, id: string): void {
    for (const group of this.#groups.values()) {
      const { source, state } = group
      if (state.shards === undefined && isRootOfType(address, source.type) && isAfter(id, state.offset))
        this.#incomplete.add(group)
    }
  }

  /** Returns the commands that give each group its new offsets. Call it after the last event was moved. */
  commands(mintId: () => string, now: number): Command[] {
    const { cluster } = this.#logs
    return [...this.#groups].map(([target, group]) => {
      const { state, offsets, log } = group
      const pending = state.pending.map(event =>
        event.retried?.copy ? event.offset : this.#translate(event.offset, group),
      )
      const moved =
        cluster === undefined || log === 'stream'
          ? { offset: offsets[0] ?? START_OFFSET, pending }
          : { offset: START_OFFSET, pending, journals: { shards: offsets, incarnation: cluster.incarnation } }
      const event: GroupEvent = {
        type: 'SYNC',
        generation: state.generation,
        restore: mintId(),
        moved,
        ...((this.#lacksHistory(state) || this.#incomplete.has(group)) && { lostUntil: now }),
      }
      return { kind: 'message', commandId: mintId(), target, event: { ...event } }
    })
  }

  /** Returns a dead letter's command with the new offset of its event. Call it after the last event was moved. */
  deadLetter(command: Command): Command {
    const offset = offsetToRead(command)
    const group = this.#groups.get(command.target)
    if (offset === undefined || group === undefined || command.kind !== 'message') return command
    return { ...command, event: { ...command.event, offset: this.#translate(offset, group) } }
  }

  /**
   * Returns true if the group needs events from before the backup's history. The stream may have had only some of
   * those.
   */
  #lacksHistory(state: GroupState): boolean {
    // Positions begin at 1, so an offset at position 0 needs the history from 1 on. An offset that belongs to no shard
    // is compared with 0, and so never lacks history.
    return acknowledgedOffsets(state).some(
      offset => Math.max(1, parseOffset(offset)[0]) < (this.#logs.historyFrom[shardIn(offset) ?? -1] ?? 0),
    )
  }

  /**
   * Returns an event's new offset. An event that had left the former log gets one before all others, where it is not
   * found.
   */
  #translate(offset: string, { referenced, offsets: [first = ''] }: Group): string {
    // No entry has the position 0. The counter keeps the offsets of such events distinct.
    return referenced.get(eventIdOf(offset)) ?? inShard(`0.${++this.#missing}`, shardIn(first))
  }
}

/** The ids under which the group would have read the event; undefined if it has passed it. */
function unreadAs(event: OldEvent, { key, state }: Group): Ids | undefined {
  const { inLog, inJournal } = event
  if (event.groups?.[key]?.isRead === true) return undefined
  // For an actor that is behind, the group has read only up to that actor's own offset.
  const ifUnread = (ids: Ids | undefined, offset = START_OFFSET) => {
    if (ids === undefined) return undefined
    const actor = state.behind?.length ? actorHashOf(event.address) : undefined
    const behind = state.behind?.find(
      lagging => lagging.actor === actor && shardIn(lagging.offset) === shardIn(ids.id),
    )
    return isAfter(ids.id, behind?.offset ?? offset) ? ids : undefined
  }
  // The group gets the event from its single log, or from the stream that it still drains. Otherwise it gets it from a
  // shard.
  if (state.shards === undefined || (state.isDraining && inLog !== undefined && !isAfterCut(state, event)))
    return ifUnread(inLog, state.offset)
  return inJournal && ifUnread(inJournal, state.shards[shardIn(inJournal.id) ?? 0])
}

function referencedAs({ inLog, inJournal }: OldEvent, { referenced }: Group): Ids | undefined {
  return [inLog, inJournal].find(ids => ids !== undefined && referenced.has(ids.id))
}

/**
 * Returns true for a consumer's command to its group. Such a command names offsets of the former log, and the consumer
 * repeats whatever the group lacks.
 */
export function isConsumerCommand(command: Command): boolean {
  return (
    typeOf(command.target) === GROUP_TYPE && command.kind === 'message' && command.event.type !== 'REMOVE'
  )
}

/** For a group's dead letter without a copy of its event, the offset at which a retry reads it. */
function offsetToRead(command: Command): string | undefined {
  if (!isConsumerCommand(command) || command.kind !== 'message') return undefined
  const { type, copy, offset } = command.event
  return type === 'REDELIVER' && copy === undefined && typeof offset === 'string' ? offset : undefined
}
