/**
 * The cluster's streams as one member uses them for one shard. Writes take time, and the member may die at each commit:
 * before it is in the log, before the append is acknowledged, or before the local journal has it.
 */

import { FencedError, UnavailableError } from '#actors/errors/errors.ts'
import type { Commit, StatesBefore } from '#actors/model/commit.ts'
import type { LogPosition } from '#actors/ports/journal.ts'
import type { LastPosition } from '#cluster/index.ts'
import { commitForm } from '#journal/index.ts'
import type { Follower, ShardInboxes, ShardStreams } from '#runtime/hosts/member/shards/member-shard.ts'
import type { Random } from '../random.ts'
import type { Sabotage } from '../sabotage.ts'
import type { Owner, Scheduler } from '../scheduler.ts'
import { LOG, type Logged, positionOf, type SharedStreams, type Writing } from './shared-streams.ts'
import { SimulatedInbox } from './simulated-inbox.ts'
import { StreamReader } from './stream-reader.ts'

export type AppendFault = 'none' | 'before' | 'after'

export interface MemberStreamsDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly process: Owner
  readonly member: string
  readonly shard: number
  readonly streams: SharedStreams
  readonly readAhead: number
  readonly sabotage: Sabotage | undefined
  appendFault(commit: Commit): AppendFault
  /** Lets a sabotage alter a commit before it is appended. */
  changed(commit: Commit, shard: number): Commit
  die(why: string): void
  trace(what: string): void
  fail(what: string): void
}

const NEVER = new Promise<never>(() => {})

export function memberStreams(deps: MemberStreamsDeps): ShardStreams {
  const { streams, scheduler, random, process, shard } = deps
  return {
    log: LOG,
    incarnation: streams.incarnation,
    follow: (after, take) => following(after, take, deps),
    claim: async (epoch, after) => {
      await later(deps, 20)
      const last = streams.last(shard)
      if (last?.sequence !== after?.sequence || (last !== undefined && last.epoch > epoch)) return undefined
      const claim = { shard, epoch, member: deps.member, follows: after?.sequence }
      await later(deps, 5)
      const landed = streams.append(claim)
      if ('lostTo' in landed) return undefined
      deps.trace(`${deps.member} claims shard ${shard} in epoch ${epoch}`)
      await later(deps, 5)
      return new OwnedLog(deps, epoch, landed.sequence)
    },
    positionsAfterNewLog: async () => [{ inbox: 'sends', sequence: 0, hash: '' }],
    positionsAfterLoss: async () => [],
    send: async command => {
      await later(deps, 40)
      if (random.chance(0.1)) throw new UnavailableError('a send that never came there, says the simulation')
      streams.send(command)
      if (random.chance(0.1)) throw new UnavailableError('a send that did come, says the simulation')
    },
    inboxes: () => inboxesOf(deps),
  }

  function inboxesOf(of: MemberStreamsDeps): ShardInboxes {
    const sends = new SimulatedInbox({ ...of, kind: 'sends' })
    const commands = new SimulatedInbox({ ...of, kind: 'commands' })
    return {
      streams: [sends, commands],
      backlog: () => sends.size + commands.size,
      delayed: () => {},
      start: async taken => {
        await new Promise<void>(resolve => scheduler.schedule(random.between(0, 10), resolve, process))
        for (const [kind, inbox] of [
          ['sends', sends],
          ['commands', commands],
        ] as const)
          inbox.start(taken.find(one => one.inbox === kind))
      },
      stop: async () => {
        sends.stop()
        commands.stop()
      },
    }
  }
}

export function logEndOf(streams: SharedStreams, shard: number): LastPosition | undefined {
  const last = streams.last(shard)
  if (last === undefined) return undefined
  return { ...positionOf(last), epoch: last.epoch, member: last.member, commitId: '', chunks: 1 }
}

/** Resolves after a random delay, or never if the process dies first. */
function later({ scheduler, random, process }: MemberStreamsDeps, mostMs: number): Promise<void> {
  const ms = random.chance(0.5) ? 0 : random.between(0, mostMs)
  return new Promise(resolve => scheduler.schedule(ms, resolve, process))
}

function following(
  after: LogPosition | undefined,
  take: Parameters<ShardStreams['follow']>[1],
  { scheduler, random, process, streams, shard }: MemberStreamsDeps,
): Follower {
  let fail: (error: unknown) => void = () => {}
  const ended = new Promise<void>((_, reject) => {
    fail = reject
  })
  const reader = new StreamReader<Logged>(
    {
      scheduler,
      random,
      process,
      streams,
      next: last => streams.logged(shard, last),
      take: logged => {
        const { epoch, bytes } = logged
        const commit = bytes === undefined ? {} : { commit: commitForm.unpack(bytes) }
        return take({ at: positionOf(logged), epoch, ...commit })
      },
      failed: fail,
    },
    after?.sequence ?? 0,
  )
  return {
    caughtUp: (to = streams.last(shard)?.sequence ?? 0) => Promise.race([reader.reached(to), ended]),
    ended,
    stop: () => reader.stop(),
  }
}

class OwnedLog {
  readonly #deps: MemberStreamsDeps
  readonly #epoch: number
  readonly #writer = commitForm.writer()
  #follows: number
  #isBusy = false
  #release: (error: Error) => void = () => {}
  readonly #released: Promise<never>
  #isReleased = false

  constructor(deps: MemberStreamsDeps, epoch: number, claimed: number) {
    this.#deps = deps
    this.#epoch = epoch
    this.#follows = claimed
    this.#released = new Promise<never>((_, reject) => {
      this.#release = reject
    })
    this.#released.catch(() => {})
  }

  append(commit: Commit, before: StatesBefore): Promise<LogPosition> {
    const { fail, process, shard } = this.#deps
    if (!process.alive) return NEVER
    if (this.#isBusy) fail(`shard ${shard}: a commit is on its way already`)
    // After a release the outcome of an append in flight is unknown: it may or may not reach the log.
    return Promise.race([this.#released, this.#append(commit, before)])
  }

  async #append(given: Commit, before: StatesBefore): Promise<LogPosition> {
    const { streams, member, shard, trace, die, appendFault, changed, random } = this.#deps
    this.#isBusy = true
    const commit = changed(given, shard)
    const bytes = this.#writer.pack(commit, before)
    const fault = appendFault(commit)
    const places = commit.taken?.map(one => `${one.inbox} ${one.sequence}.${one.index ?? ''}`).join(', ')
    trace(
      `${member} appends ${shard}: ${commit.first} +${commit.entries.length}, ${commit.pending.length} pending${places === undefined ? '' : `, read ${places}`}${fault === 'none' ? '' : ` (${fault})`}`,
    )
    if (fault === 'before') die('before a commit was in the log')
    await later(this.#deps, 10)
    if (this.#isReleased && random.chance(0.5)) return NEVER
    const made = { made: commit, bytes }
    const writing: Writing = { shard, epoch: this.#epoch, member, follows: this.#follows, commit: made }
    const landed = streams.append(writing)
    if ('lostTo' in landed) throw new FencedError(shard, landed.lostTo, this.#epoch)
    if (fault === 'after') die('with a commit in the log, before anybody heard')
    await later(this.#deps, 10)
    this.#follows = landed.sequence
    this.#isBusy = false
    return landed
  }

  release(): void {
    this.#isReleased = true
    this.#release(new UnavailableError('the shard was released'))
  }
}
