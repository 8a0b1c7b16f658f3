/**
 * Retries one member of a problem (a group of actors with the same failure), in the shard that owns the actor. A batch
 * may repeat the request after a crash. That is safe, because an actor that was retried is no longer a member, or
 * remembers the batch's command id.
 */

import type { BatchOutcome } from '#actors/contract/views.ts'
import { DOUBLE_CLICK, RETRY_ONE_BY_ONE } from '#actors/errors/double-click.ts'
import { DeadLetterNotFoundError, PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { Caller } from '#actors/model/caller.ts'
import { kindOfProblem, type Occurrence } from '#actors/model/problem.ts'
import { rememberedCommand } from '#runtime/core/engine/index.ts'
import type { Recipient } from '#runtime/core/handle/service.ts'
import type { Retries } from '#runtime/core/shard/retry/retries.ts'
import type { ShardService } from '#runtime/core/shard/shard-service.ts'
import { completeReleasedRetry } from './legacy.ts'

const PAGE_LETTERS = 100

interface Retry {
  readonly problem: string
  /** The command id of the batch. */
  readonly id: string
  readonly address: Address
  readonly caller?: Caller | undefined
  readonly harmless: readonly string[] | undefined
  readonly seen?: string | undefined
}

/**
 * Retries the actor at one address in the way that its kind of problem needs.
 * @param recipient is not called for dead letters, whose type may be unknown, nor for children
 */
export async function retriedMember(
  retry: Retry,
  service: ShardService,
  retries: Retries,
  recipient: () => Recipient,
): Promise<BatchOutcome> {
  const { problem, id, address, caller, seen } = retry
  const kind = kindOfProblem(problem)
  const members = await membersAt(retry, service)
  if (kind === 'failed') return resumed(retry, members.length > 0, service, retries, recipient)
  if (members.length === 0) return 'missing'
  if (kind === 'inDoubt')
    throw new PerdureError('NotHandled', `${address}: a call in doubt is closed, and cannot be retried`, {
      actorId: address,
    })
  if (kind === 'paused')
    throw new PerdureError('NotHandled', `${address}: only 'settle' continues a paused call`, {
      actorId: address,
    })
  if (kind !== 'deadLetter') {
    await service.submit({ ...retryCommand(address, id, caller), seen })
    return 'applied'
  }
  // The ids of letters grow, and a letter that fails again gets a new one.
  const letters = members.filter(({ letter }) => seen === undefined || letter <= seen)
  if (letters.length === 0) return 'skipped'
  await redrive(letters, service, caller)
  return 'applied'
}

/** Starts the next attempt of an actor's failed activities now. */
export function retryCommand(target: Address, commandId: string, caller: Caller | undefined) {
  return { kind: 'operator', commandId, target, order: { type: 'retry' }, ...(caller && { caller }) } as const
}

/**
 * Lists the problem's members at one address. They are read before any is retried, since a command that fails again
 * makes a new dead letter.
 */
async function membersAt({ problem, address }: Retry, service: ShardService): Promise<Occurrence[]> {
  const members: Occurrence[] = []
  // The journal lists members after a given address, so this needs an address just before the wanted one. Addresses are
  // printable ASCII, so for `order/b` that is `order/a` followed by the character 0x7f.
  const before = `${address.slice(0, -1)}${String.fromCharCode(address.charCodeAt(address.length - 1) - 1)}\x7f`
  // Most addresses have one member, and a first page of two is enough to show that.
  for (let [after, limit] = [{ address: before, letter: '' }, 2]; ; limit = PAGE_LETTERS) {
    const page = await service.scan(service.journal.problemMembers({ problem, after, limit }))
    const own = page.filter(member => member.address === address)
    members.push(...own)
    if (own.length < limit) return members
    after = own.at(-1)!
  }
}

/**
 * Applies dead letters again, oldest first.
 * @throws the last refusal or failure, after all were tried
 */
async function redrive(
  letters: readonly Occurrence[],
  service: ShardService,
  caller?: Caller,
): Promise<void> {
  let failure: PerdureError | undefined
  for (const { letter, address } of letters)
    try {
      // A machine has ignored this event as a double click. An operator must retry such letters one by one.
      if (service.journal.deadLetter(letter)?.error.name === DOUBLE_CLICK)
        throw new PerdureError('NotHandled', RETRY_ONE_BY_ONE, { actorId: address })
      const { handled, held } = await service.resolveDeadLetter({ type: 'redrive', letter }, caller)
      if (!handled && !held)
        throw new PerdureError('NotHandled', `${address}: dead letter '${letter}' has had no effect`, {
          actorId: address,
        })
    } catch (error) {
      if (!(error instanceof PerdureError) || error.retryable) throw error
      // A letter that is gone was resolved meanwhile, which is no failure.
      if (!(error instanceof DeadLetterNotFoundError)) failure = error
    }
  if (failure !== undefined) throw failure
}

/**
 * Resumes a failed actor. If the actor remembers the batch's command, an earlier attempt has retried it, and at most
 * the second half of an older release's retry is left to do.
 */
async function resumed(
  { id, address, caller, harmless, seen }: Retry,
  isMember: boolean,
  service: ShardService,
  retries: Retries,
  recipient: () => Recipient,
): Promise<BatchOutcome> {
  const done = rememberedCommand(service, address, id)
  if (done !== undefined) await completeReleasedRetry({ id, caller }, done.seq, service, recipient())
  else if (isMember) await retries.resume({ address, id, caller, harmless, seen })
  else return 'missing'
  return 'applied'
}
