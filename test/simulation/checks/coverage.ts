/** Names the events of a run, to measure coverage: a simulation does not test an event that never occurs in it. */

import type { Kind } from '../kinds.ts'
import type { JobContext } from '../machines/job.ts'
import type { ShardEvidence } from './evidence.ts'

/** Events that both the embedded and the cluster simulation must reach with some seed. */
const EVERYWHERE = [
  'death after an attempt began',
  'death between two tasks',
  'death of a command',
  'answered',
  'answered again',
  'start applied',
  'message applied',
  'message failed',
  'message unhandled',
  'timer applied',
  'result done',
  'result error',
  'order spawn',
  'order stop',
  'order attempt',
  'order recover',
  'transfer settled',
  'transfer refused',
  'transfer undone',
  'job finished',
  'job cancelled',
  'page printed',
  'tour done',
  'excursion done',
  'excursion stopped',
  'excursion error',
  'order cancel',
  'page OutcomeUnknown',
  'letter refused: NotHandled',
  'letter dropped',
  'letter gone',
  'order quarantine',
  'order release',
  'order reset',
  'order fork',
  'order upgrade',
  'result held',
  'message held',
  'order handOff',
  'order beat',
  'order claim',
  'order unclaim',
  'attempt leased',
  'worker killed',
  'worker stopped',
  'elsewhere beat',
  'elsewhere beat for nothing',
  'elsewhere done',
  'elsewhere done for nothing',
] as const

export const EXPECTED: Readonly<Record<Kind, readonly string[]>> = {
  removal: ['expired', 'pruned', 'erased', 'compacted', 'death inside a commit', 'death inside settling'],
  embedded: [
    ...EVERYWHERE,
    'death before a commit was written',
    'death inside a commit',
    'death after a commit, before anybody heard',
    'death after a commit was let out',
    'death before settling',
    'death inside settling',
    'death after settling',
    'death the journal failed',
    'stop',
    'maintenance batch done',
    'maintenance TRIGGER done',
    'maintenance reset NotHandled',
    'subscription reopened',
  ],
  cluster: [
    ...EVERYWHERE,
    'death before a commit was in the log',
    'death with a commit in the log, before anybody heard',
    'death with a commit in the log, before its copy had it',
    'taken over',
    'taken on',
    'taken on, out of order',
    'left in order',
    'left out of order',
    'a member left',
    'a lease ran out',
    'a lease was renewed late',
    'a shard was lost',
    'a disk was lost',
    'the log was lost',
    'a journal was restored from a checkpoint',
    'a deploy ended',
    // A failed event leaves a letter only if its sender wants no reply, and only the cluster has such clients.
    'letter redriven in vain',
    'held for parcel',
    'held for label',
    'order away',
    'order gone',
  ],
}

export function* coveredEvents({ durableModel, service }: ShardEvidence): Generator<string> {
  for (const { command, outcome, seq } of durableModel.entries) {
    if (command.kind === 'start' && seq > 1) yield 'subscription reopened'
    if (command.kind === 'operator') yield `order ${command.order.type}`
    else if (command.kind === 'result')
      yield `result ${outcome === 'held' ? outcome : command.outcome.status}`
    else yield `${command.kind} ${outcome}`
  }
  for (const { address } of durableModel.records.values()) {
    const [type, , child] = address.split('/')
    const seen = service.readSync(address)?.snapshot
    if (child !== undefined || seen === undefined) continue
    if (['transfer', 'job', 'tour', 'excursion'].includes(type!)) yield `${type} ${String(seen.value)}`
    if (type !== 'job') continue
    const { page } = seen.context as JobContext
    if (page !== '') yield `page ${page.startsWith('page ') ? 'printed' : page}`
  }
}
