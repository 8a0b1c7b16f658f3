/**
 * Completes an erasure in the whole cluster (`erase --wait`), led by the owner of the actor's shard after its own journal is clean:
 *
 * 1. Every member cleans its copies of the shard.
 * 2. The streams are padded (cluster/erasure.ts).
 * 3. Every shard reads its inboxes past the padding and gets a new checkpoint, since all shards share the streams' files.
 * 4. Once all standbys have read that far, the floors are raised and the streams purged.
 *
 * Invariant: nothing is purged before every shard has its checkpoint. It keeps no state; after a failure it is repeated from the start.
 */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { decode, encode, toErrorValue } from '../../../actors/codec/codec.js'
import { PerdureError, UnavailableError } from '../../../actors/errors/errors.js'
import { TIMEOUT_MS_MAX } from '../../../actors/limits/limits.js'
import { type Address, addressOf } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { CheckpointMetadata } from '../../../actors/ports/checkpoint.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type {
  ClusterClient,
  ClusterLayout,
  LogFloors,
  Membership,
  StreamErasure,
  StreamMarks,
} from '../../../cluster/index.js'
import { openDataDirectory } from '../../shard/data-directory.js'
import { eraseOffline } from '../../shard/offline-operations.js'
import type { CheckpointKeeper } from '../shards/checkpoint-keeper.js'
import type { BlobCollector } from '../shards/cluster-blobs.js'
import type { MemberShard } from '../shards/member-shard.js'
import { hasJournal, type ShardDirectoryDeps, setAside } from '../shards/shard-directory.js'

/** The verb under which members take the steps. */
export const ERASURE_VERB = 'erasure'
/** No runtime has actors of this type: commands for them only move the read positions. */
export const MARKER_TYPE = 'perdure:marker'
const POLL_MS = 20
/** Shards may move while checkpoints are made. */
const CHECKPOINT_ROUNDS_MAX = 5

export interface ClusterErasureDeps extends ShardDirectoryDeps {
  readonly clock: Clock
  readonly client: ClusterClient
  readonly layout: ClusterLayout
  readonly membership: Membership
  readonly streams: StreamErasure
  readonly floors: LogFloors
  readonly keeper: CheckpointKeeper
  readonly blobCollector: BlobCollector
  shards(): readonly MemberShard[]
  /** Deletes the copies of a shard that are on their way between members. */
  discardCopies(shard: number): Promise<void>
  /** Sends a command through a shard's inbox for other shards. */
  send(shard: number, command: Command): Promise<void>
  mintId(): string
}

/** Steps and their replies are sent between members of different versions, so their names are fixed. */
type Step =
  | { readonly step: 'clean'; readonly root: Address }
  | { readonly step: 'image'; readonly marks: StreamMarks; readonly done: readonly number[] }
  | { readonly step: 'catch-up' }

type ShardCheckpoint = Pick<CheckpointMetadata, 'log' | 'position'> & { readonly shard: number }
type StepReply = { readonly images: readonly ShardCheckpoint[] } | { readonly message: string }

export class ClusterErasure {
  readonly #deps: ClusterErasureDeps

  constructor(deps: ClusterErasureDeps) {
    this.#deps = deps
  }

  /** @param position of the root's shard when it was removed. @throws UnavailableError */
  async complete(root: Address, position: number): Promise<void> {
    const { streams, floors, clock, membership } = this.#deps
    try {
      await this.#deps.blobCollector.flush()
      await this.#askAll({ step: 'clean', root })
      const marks = await streams.pad(bytes => this.#sendMarker(0, bytes))
      await this.#until('published events to be copied', () => streams.hasCopiedEvents(marks))
      const checkpoints = await this.#checkpointAll(marks)
      await this.#askAll({ step: 'catch-up' })
      for (const { shard, ...floor } of checkpoints)
        await floors.raise(shard, { ...floor, at: clock.now(), member: membership.id })
      await streams.purge(marks)
      await streams.eraseEvents(root, position)
    } catch (error) {
      await streams.removePadding().catch(() => {})
      const why = toErrorValue(error).message
      throw new UnavailableError(
        `the actor was removed, but the cluster may still hold copies (${why}): repeat the erasure`,
        root,
      )
    }
  }

  /** Takes a step for the member that leads. Never rejects. */
  async answer(body: Uint8Array): Promise<Uint8Array> {
    try {
      const request = decode(body) as Step
      if (request.step === 'image')
        return encode({ images: await this.#makeCheckpoints(request.marks, request.done) })
      for (const shard of this.#deps.shards()) await shard.followedToEnd()
      if (request.step === 'clean') await this.#clean(request.root)
      return encode({ images: [] })
    } catch (error) {
      return encode({ message: toErrorValue(error).message })
    }
  }

  async #checkpointAll(marks: StreamMarks): Promise<ShardCheckpoint[]> {
    const { layout, membership } = this.#deps
    const checkpoints: ShardCheckpoint[] = []
    for (let round = 0; round < CHECKPOINT_ROUNDS_MAX; round++) {
      await this.#until('every shard to have an owner', () =>
        [...Array(layout.shards).keys()].every(shard => membership.owner(shard) !== undefined),
      )
      checkpoints.push(
        ...(await this.#askAll({ step: 'image', marks, done: checkpoints.map(one => one.shard) })),
      )
      if (new Set(checkpoints.map(one => one.shard)).size === layout.shards) return checkpoints
      await this.#pause(this.#deps.limits.shardRetryMs)
    }
    throw new UnavailableError('could not create a new checkpoint for every shard')
  }

  async #askAll(step: Step): Promise<ShardCheckpoint[]> {
    const { membership, client, layout } = this.#deps
    const replies = membership.members().map(async ({ id }) => {
      const pending = client.requests.ask(
        layout.names.member(id, ERASURE_VERB),
        `member ${id}`,
        encode(step),
        TIMEOUT_MS_MAX,
      )
      let stopWatching = () => {}
      const gone = new Promise<never>((_, reject) => {
        stopWatching = membership.onChange(() => {
          if (membership.members().every(one => one.id !== id))
            reject(new UnavailableError(`member ${id} left the cluster`))
        })
      })
      try {
        const answer = decode(await Promise.race([pending.reply, gone])) as StepReply
        if ('message' in answer) throw new UnavailableError(`member ${id}: ${answer.message}`)
        return answer.images
      } finally {
        stopWatching()
        pending.cancel()
      }
    })
    return (await Promise.all(replies)).flat()
  }

  /** Includes the journals of the shard that this member no longer follows. Changed alone they differ from the log, so they are set aside. */
  async #clean(root: Address): Promise<void> {
    const deps = this.#deps
    const number = deps.client.shardOf(root)
    await deps.discardCopies(number)
    const shard = deps.shards().find(one => one.number === number)
    // Its journal may have been replaced by a fetched one since it caught up.
    await shard?.followedToEnd()
    if (shard === undefined && hasJournal(number, deps)) setAside(number, 'erasure', deps)
    if (shard?.journal?.hasErasure === true) await shard.journal.compact()
    // A checkpoint in progress may be of the journal as it was.
    await deps.keeper.inTurn(async () => {
      for (const name of readdirSync(deps.path).filter(one => one.startsWith(`shard-${number}.set-aside-`))) {
        const journal = openDataDirectory({ ...deps, path: join(deps.path, name), acceptLoss: true })
        await eraseOffline(root, { ...deps, journal }).finally(() => journal.close())
      }
    })
  }

  async #makeCheckpoints(marks: StreamMarks, done: readonly number[]): Promise<ShardCheckpoint[]> {
    const checkpoints: ShardCheckpoint[] = []
    for (const shard of this.#deps.shards()) {
      const { number } = shard
      if (!shard.isOwned || done.includes(number)) continue
      const marker = {
        kind: 'timer',
        commandId: this.#deps.mintId(),
        target: this.#markerIn(number),
        timer: 0,
      } as const
      await this.#deps.send(number, marker)
      await this.#sendMarker(number, 1)
      const readTo = (inbox: string) => shard.journal?.taken().find(one => one.inbox === inbox)?.sequence ?? 0
      const isPast = () => readTo('commands') > marks.commands && readTo('sends') > marks.journal
      await this.#until(`shard ${number} to read its inboxes`, () => !shard.isOwned || isPast())
      const checkpoint = shard.isOwned && isPast() ? await this.#deps.keeper.makeNow(shard) : undefined
      if (checkpoint !== undefined && checkpoint.log.sequence > marks.journal)
        checkpoints.push({ shard: number, log: checkpoint.log, position: checkpoint.position })
    }
    return checkpoints
  }

  async #sendMarker(shard: number, bytes: number): Promise<void> {
    const { client, limits } = this.#deps
    const command = {
      kind: 'start',
      commandId: this.#deps.mintId(),
      target: this.#markerIn(shard),
      input: ' '.repeat(bytes),
    } as const
    await client.command(command, { timeoutMs: limits.askTimeoutMs }).catch((error: unknown) => {
      if (!(error instanceof PerdureError) || error.code !== 'NotFound') throw error
    })
  }

  #markerIn(shard: number): Address {
    for (let key = 0; ; key++) {
      const address = addressOf(MARKER_TYPE, String(key))
      if (this.#deps.client.shardOf(address) === shard) return address
    }
  }

  async #until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
    const { clock, limits } = this.#deps
    const deadline = clock.elapsed() + limits.askTimeoutMs
    while (!(await isMet())) {
      if (clock.elapsed() > deadline)
        throw new UnavailableError(`timed out after ${limits.askTimeoutMs} ms waiting for ${what}`)
      await this.#pause(POLL_MS)
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise(resolve => this.#deps.clock.after(ms, resolve))
  }
}
