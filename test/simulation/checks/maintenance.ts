/** Checks subscriptions against a model that is folded from their commands, and the outcome of the schedule and the batches. */
import { isDeepStrictEqual } from 'node:util'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { BATCH_TYPE, type BatchContext } from '#runtime/features/batches/batch-workflow.ts'
import { SCHEDULE_TYPE } from '#runtime/features/schedules/schedule-actor.ts'
import type { RunsContext, ScheduleContext } from '#runtime/features/schedules/types.ts'
import { UNMIGRATABLE_NOTES } from '../machines/subscription.ts'
import { SCHEDULE } from '../maintenance.ts'
import { actorsOf, type Evidence, entriesOf } from './evidence.ts'

interface Model {
  readonly version: string
  readonly notes: readonly unknown[]
  readonly isEnded: boolean
}

export function checkMaintenance(evidence: Evidence, acknowledged: readonly string[]): void {
  const { shards, fail } = evidence
  const entries = shards.flatMap(({ durableModel }) =>
    durableModel.entries.filter(one => one.outcome !== 'held'),
  )
  /** Leaves out the repeat of an event that a reset has undone. */
  const times = (id: string): number =>
    entries
      .filter(({ command }) => command.commandId === id)
      .filter((entry, _, all) => {
        const before = all.findLast(({ address, seq }) => address === entry.address && seq < entry.seq)
        return before === undefined || !isUndoneBefore(evidence, before, entry)
      }).length
  for (const id of acknowledged) if (times(id) !== 1) fail(`${id} was answered, and has ${times(id)} entries`)
  for (const { id, context, value } of actorsOf<object>(evidence, 'subscription')) {
    const { version, notes, isEnded } = modelAt(evidence, id, Number.POSITIVE_INFINITY)
    const expected = [isEnded ? 'ended' : 'idle', { [version === '1' ? 'remarks' : 'notes']: notes }]
    if (!isDeepStrictEqual([value, context], expected))
      fail(`${id} is ${JSON.stringify([value, context])}: expected ${JSON.stringify(expected)}`)
    if (new Set(notes).size < notes.length && !id.includes('fork')) fail(`${id} has a note twice: ${notes}`)
    const query = { type: 'subscription', version, where: { notes: notes.length }, limit: 1_000 }
    if (
      !evidence
        .of(id)
        .journal.list(query)
        .some(({ address }) => address === id)
    )
      fail(`${id} is not found by its version and attributes`)
    checkBills(evidence, id)
  }
  for (const { id, key, status, context } of actorsOf<BatchContext>(evidence, BATCH_TYPE)) {
    const { matched, applied, skipped = 0, failed } = context
    if (status !== 'done' || matched !== applied + skipped + failed)
      fail(`${id} is ${status}: ${JSON.stringify(context)}`)
    if (times(id) > matched || (key === 'note' && times(id) < applied))
      fail(`${id} made ${times(id)} entries: ${JSON.stringify(context)}`)
  }
  for (const { context } of actorsOf<ScheduleContext>(evidence, SCHEDULE_TYPE)) checkTicks(evidence, context)
}

/**
 * An event that a reset has undone is no longer a duplicate. So it is applied again by a client that has lost the
 * reply, or by a batch that retries its page.
 */
function isUndoneBefore(evidence: Evidence, event: JournalEntry, repeat: JournalEntry): boolean {
  const between = entriesOf(evidence, event.address).filter(({ seq }) => seq > event.seq && seq < repeat.seq)
  return (
    event.command.kind === 'message' &&
    between.some(
      ({ command }) =>
        command.kind === 'operator' && command.order.type === 'reset' && command.order.toSeq < event.seq,
    )
  )
}

function modelAt(evidence: Evidence, address: Address, seq: number): Model {
  const entries = entriesOf(evidence, address).filter(one => one.seq <= seq && one.outcome === 'applied')
  return entries.reduce((model, entry) => modelAfter(evidence, model, entry), {
    version: '',
    notes: [],
    isEnded: true,
  } as Model)
}

function modelAfter(evidence: Evidence, model: Model, { address, command }: JournalEntry): Model {
  if (command.kind === 'start') {
    if (!model.isEnded) evidence.fail(`${address} was started again while it was active`)
    return { version: command.version!, notes: [], isEnded: false }
  }
  if (command.kind === 'message') {
    const { type, text } = command.event
    return type === 'NOTE'
      ? { ...model, notes: [...model.notes, text] }
      : { ...model, isEnded: type === 'END' }
  }
  if (command.kind !== 'operator') return model
  const { order } = command
  if (order.type === 'reset') return modelAt(evidence, address, order.toSeq)
  if (order.type === 'fork') return modelAt(evidence, order.of, order.atSeq!)
  if (order.type !== 'upgrade') return model
  if (model.notes.length === UNMIGRATABLE_NOTES)
    evidence.fail(`${address} was upgraded although migrate throws`)
  return { ...model, version: '2' }
}

/** Only an event or a `rerun` makes a new idempotency key. */
function checkBills(evidence: Evidence, address: Address): void {
  const attempts = [...evidence.of(address).durableModel.requested.keys()].filter(name =>
    name.startsWith(`${address}:`),
  )
  const bills = new Set(attempts.map(name => name.split(' ')[0])).size
  const allowed = entriesOf(evidence, address).filter(({ command, outcome }) => {
    if (command.kind === 'message') return command.event.type === 'BILL' && outcome === 'applied'
    return command.kind === 'operator' && 'rerun' in command.order && command.order.rerun
  }).length
  if (bills > allowed)
    evidence.fail(`${address} was billed ${bills} times: at most ${allowed} were asked for`)
}

/** Each trigger, and each tick up to the pause that the pause does not hold, has started one actor once. */
function checkTicks(evidence: Evidence, { after, runs = [] }: ScheduleContext & Partial<RunsContext>): void {
  const entries = entriesOf(evidence, SCHEDULE).filter(one => one.outcome === 'applied')
  const triggers = entries.filter(
    ({ command }) => command.kind === 'message' && command.event.type === 'TRIGGER',
  )
  const expected = triggers.map(({ at }) => at)
  for (let at = (Math.floor(entries[0]!.at / 2_000) + 1) * 2_000; at <= after; at += 2_000)
    if (!runs.some(run => at > run.after && at <= run.until)) expected.push(at)
  const started = evidence
    .of(SCHEDULE)
    .durableModel.entries.flatMap(({ address, command }) =>
      address.startsWith('tick/') && command.kind === 'start' ? (command.input as { at: number }).at : [],
    )
  if (!isDeepStrictEqual(started.sort(), [...expected].sort()))
    evidence.fail(`the schedule started ${started}: expected ${[...expected].sort()}`)
}
