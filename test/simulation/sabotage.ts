/**
 * Deliberate bugs that break the runtime's guarantees from outside, mostly through a faulty journal. The simulation
 * must detect each of them.
 */

import type { Commit, InboxPosition } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { withOverrides } from '#runtime/tools/testing/with-overrides.ts'
import type { Kind } from './kinds.ts'

export interface Sabotage {
  readonly name: string
  /** The simulation that can detect it; 'embedded' by default. Stream positions matter only in a cluster. */
  readonly in?: Kind
  /** A seed that is known to detect it. It is tried first, to save time. */
  readonly likelySeed?: number
  /** Whether it keeps a run from ending. */
  readonly stalls?: boolean
  /** The failure that it must cause, if it is there to prove one check. */
  readonly failure?: RegExp
  /** Wraps the runtime's journal. */
  journal?(journal: Journal): Journal
  /** Returns a function that alters commits before they reach the cluster's log. Called once for each process and shard. */
  committing?(): (commit: Commit) => Commit
  /** Alters the deliveries that wait in a shard's inbox, whenever a message has arrived. */
  arrived?(waiting: Delivery[], inbox: InboxPosition['inbox']): void
  /** The disk loses synced data in a crash. */
  readonly diskLies?: boolean
  /** A workflow's steps depend on a variable outside its body. */
  readonly impureBody?: boolean
}

export const sabotages: readonly Sabotage[] = [
  {
    name: 'commits that are answered before they are durable',
    journal: journal => {
      let last = Promise.resolve()
      return withOverrides(journal, {
        append: commit => {
          last = last.then(() => journal.append(commit))
          last.catch(() => {})
          return Promise.resolve()
        },
      })
    },
  },
  { name: 'a disk that loses what was synced', likelySeed: 5, diskLies: true },
  { name: 'a workflow that takes other steps when it runs again', stalls: true, impureBody: true },
  {
    name: 'pending commands lost',
    likelySeed: 5,
    journal: journal => withOverrides(journal, { pending: () => [] }),
  },
  {
    name: 'losses forgotten',
    likelySeed: 5,
    journal: journal => withOverrides(journal, { losses: () => [] }),
  },
  { name: 'command ids forgotten', journal: journal => reading(journal, () => ({ recent: [] })) },
  { name: 'epochs counted anew', journal: journal => reading(journal, () => ({ epoch: 0 })) },
  {
    name: 'work that is not requested any more',
    likelySeed: 5,
    journal: journal => withOverrides(journal, { pendingWork: () => ({ next: () => [] }) }),
  },
  {
    name: 'a beginning forgotten of what runs once',
    likelySeed: 13,
    journal: journal =>
      reading(journal, record => ({
        invocations: itemsOf(record.invocations).map(one => ({
          ...one,
          tasks: itemsOf(one.tasks).map(task =>
            task.state === 'started' ? { ...task, state: 'ready' } : task,
          ),
        })),
      })),
  },
  {
    name: 'timers that are due early',
    journal: journal =>
      reading(journal, record => ({
        timers: record.timers.map(timer => ({ ...timer, dueAt: timer.dueAt - 100 })),
      })),
  },
  {
    name: 'timers that are never due',
    stalls: true,
    journal: journal => withOverrides(journal, { due: () => [] }),
  },
  {
    name: 'a record left out of its commit',
    journal: journal => committing(journal, commit => ({ ...commit, records: commit.records.slice(1) })),
  },
  {
    name: 'published events lost',
    journal: journal => committing(journal, commit => ({ ...commit, published: [] })),
  },
  {
    name: 'published events doubled',
    journal: journal =>
      committing(journal, commit => ({ ...commit, published: [...commit.published, ...commit.published] })),
  },
  {
    name: 'dead letters that come back',
    likelySeed: 25,
    journal: journal => committing(journal, commit => ({ ...commit, resolvedLetters: [] })),
  },
  {
    name: 'sent commands sent twice',
    likelySeed: 22,
    journal: journal =>
      withOverrides(journal, { pending: () => journal.pending().flatMap(one => [one, one]) }),
  },
  {
    name: 'places of inboxes named a second time, when something is stepped of what was read long before',
    likelySeed: 9,
    in: 'cluster',
    committing: () => {
      let before: readonly InboxPosition[] = []
      let last: readonly InboxPosition[] = []
      return commit => {
        if (commit.taken === undefined)
          return before.length > 0 && commit.entries.length > 0 ? { ...commit, taken: before } : commit
        before = last
        last = commit.taken
        return commit
      }
    },
  },
  {
    name: 'places of inboxes forgotten',
    likelySeed: 23,
    in: 'cluster',
    committing: () => commit => ({ ...commit, taken: [] }),
  },
  {
    name: 'what is sent to other shards lost',
    likelySeed: 23,
    stalls: true,
    in: 'cluster',
    committing:
      () =>
      ({ sent: _, ...commit }) =>
        commit,
  },
  {
    name: 'what is sent to other shards sent twice',
    likelySeed: 23,
    in: 'cluster',
    committing: () => commit =>
      commit.sent ? { ...commit, sent: commit.sent.flatMap(one => [one, one]) } : commit,
  },
  {
    name: 'commands of clients that overtake each other',
    in: 'cluster',
    likelySeed: 44,
    failure: /was given before entry/,
    arrived: (waiting, inbox) => inbox === 'commands' && overtake(waiting),
  },
  {
    name: 'messages between shards that overtake each other',
    in: 'cluster',
    failure: /was stepped before what was sent before it/,
    arrived: (waiting, inbox) => inbox === 'sends' && overtake(waiting),
  },
  {
    name: 'replies to senders that want none',
    in: 'cluster',
    failure: /in a reply that nobody waited for/,
    arrived: (waiting, inbox) => {
      if (inbox === 'commands') waiting.push({ ...waiting.pop()!, wantsNoReply: false })
    },
  },
  {
    name: 'versions of callers forgotten in a deploy',
    in: 'cluster',
    likelySeed: 9,
    failure: /was started by a client with version 2/,
    arrived: waiting => {
      const delivery = waiting.pop()!
      const { callerVersion: _, ...command } = delivery.command
      waiting.push({ ...delivery, command })
    },
  },
  {
    name: 'actors read as they were before',
    journal: journal =>
      withOverrides(journal, {
        read: address => {
          const now = journal.read(address)
          const before = now && journal.recordAt(address, now.record.seq - 1)
          return before === undefined ? now : { record: before }
        },
      }),
  },
]

/** Exchanges the newest delivery with an earlier one for the same counter. The positions in the stream stay in order. */
function overtake(waiting: Delivery[]): void {
  const last = waiting.at(-1)!
  const { target, sender } = last.command
  const at = waiting.findIndex(({ command }) => command.target === target && command.sender === sender)
  if (!target.startsWith('counter/')) return
  const first = waiting[at]!
  waiting[waiting.length - 1] = { ...first, inboxPosition: last.inboxPosition! }
  waiting[at] = { ...last, inboxPosition: first.inboxPosition! }
}

function reading(journal: Journal, change: (record: ActorRecord) => Partial<ActorRecord>): Journal {
  return withOverrides(journal, {
    read: address => {
      const stored = journal.read(address)
      return stored && { ...stored, record: { ...stored.record, ...change(stored.record) } }
    },
  })
}

function committing(journal: Journal, change: (commit: Commit) => Commit): Journal {
  return withOverrides(journal, { append: commit => journal.append(change(commit)) })
}
