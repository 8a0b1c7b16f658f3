/**
 * Retries one member of a problem, on the owner of its actor. A batch may repeat the request after a crash: what is retried already is no
 * member any more, or has the batch's command id.
 */

import type { BatchOutcome } from '../../../actors/contract/views.js'
import { DeadLetterNotFoundError, PerdureError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import type { Caller } from '../../../actors/model/caller.js'
import type { JournalEntry } from '../../../actors/model/commit.js'
import { kindOfProblem, type Occurrence } from '../../../actors/model/problem.js'
import { messageCommand, type Recipient } from '../../client/handle/sending.js'
import { rememberedCommand } from '../../engine/step/recent-commands.js'
import type { ShardService } from '../../shard/shard-service.js'

const PAGE_LETTERS = 100

interface Retry {
  readonly problem: string
  /** The command id of the batch. */
  readonly id: string
  readonly address: Address
  readonly caller?: Caller | undefined
}

/** @param recipient is not asked for dead letters, whose type may be unknown */
export async function retriedMember(
  retry: Retry,
  service: ShardService,
  recipient: () => Recipient,
): Promise<BatchOutcome> {
  const { problem, id, address, caller } = retry
  const kind = kindOfProblem(problem)
  const members = await membersAt(retry, service)
  if (kind === 'failed') return resetBeforeFailure(retry, members[0], service, recipient())
  if (members.length === 0) return 'missing'
  if (kind === 'deadLetter') await redrive(members, service, caller)
  else
    await service.submit({
      kind: 'operator',
      commandId: id,
      target: address,
      order: { type: 'retry' },
      ...(caller && { caller }),
    })
  return 'applied'
}

/** Read before anything is retried, since a command that fails again makes a new dead letter. */
async function membersAt({ problem, address }: Retry, service: ShardService): Promise<Occurrence[]> {
  const members: Occurrence[] = []
  // This position is before the address and after all that precede it, which are printable ASCII.
  const before = `${address.slice(0, -1)}${String.fromCharCode(address.charCodeAt(address.length - 1) - 1)}\x7f`
  for (let [after, limit] = [{ address: before, letter: '' }, 2]; ; limit = PAGE_LETTERS) {
    const page = await service.scan(service.journal.problemMembers({ problem, after, limit }))
    const own = page.filter(member => member.address === address)
    members.push(...own)
    if (own.length < limit) return members
    after = own.at(-1)!
  }
}

/** Oldest first. @throws the last refusal or failure, after all were tried */
async function redrive(
  letters: readonly Occurrence[],
  service: ShardService,
  caller?: Caller,
): Promise<void> {
  let failure: PerdureError | undefined
  for (const { letter } of letters)
    try {
      await service.resolveDeadLetter({ type: 'redrive', letter }, caller)
    } catch (error) {
      if (!(error instanceof PerdureError) || error.retryable) throw error
      if (!(error instanceof DeadLetterNotFoundError)) failure = error
    }
  if (failure !== undefined) throw failure
}

/** Resets to the entry before the failure, so that the failed activity or timer runs again. An event is sent again. */
async function resetBeforeFailure(
  { id, address, caller }: Retry,
  member: Occurrence | undefined,
  service: ShardService,
  to: Recipient,
): Promise<BatchOutcome> {
  const entryAt = (seq: number) => service.journal.entries(address, seq - 1, 1).find(one => one.seq === seq)
  const done = rememberedCommand(service, address, id)
  const reset = done && entryAt(done.seq)?.command
  const seq = reset?.kind === 'operator' && reset.order.type === 'reset' ? reset.order.toSeq + 1 : member?.seq
  if (seq === undefined) return 'missing'
  const entry = seq > 0 ? entryAt(seq) : undefined
  if (done === undefined) {
    const why = whyNoReset(entry)
    if (why !== undefined) throw notRetried(address, why)
    const request = { address, id, caller, toSeq: seq - 1, rerun: true, reason: `retried by ${id}` }
    await service.revisions.reset(request, { status: 'error' })
  }
  if (entry?.command.kind === 'message')
    await service.submit(await messageCommand(to, entry.command.event, { id: `${id}/event`, caller }))
  return 'applied'
}

function whyNoReset(entry: JournalEntry | undefined): string | undefined {
  if (entry === undefined) return 'the entry in which it failed is not kept here'
  const { command, seq } = entry
  if (command.kind === 'start' || command.kind === 'operator')
    return `it failed in its ${command.kind === 'start' ? 'start' : command.order.type}, entry ${seq}`
  if (command.kind === 'result' && command.outcome.status !== 'error')
    return `it failed in entry ${seq} after '${command.token.id}' had succeeded, which a reset would run again`
  return undefined
}

function notRetried(actorId: Address, why: string): PerdureError {
  const message = `${actorId} was not retried: ${why}. Read its history, and choose an entry for 'reset'`
  return new PerdureError('NotHandled', message, { actorId })
}
