/**
 * What the dialogs about many actors, calls or dead letters share. Each dialog reads its targets once, when it opens.
 * It acts on no others, and the runtime refuses each target that has changed since.
 */
import './bulk.css'
import type { ComponentChildren } from 'preact'
import type { Input } from '#actors/contract/contract.ts'
import { decideEach, membersOf, seenList, type Target } from '#actors/contract/decide-each.ts'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import type { ListedView } from '#actors/contract/views.ts'
import { rootOf } from '#actors/model/address.ts'
import type { BatchOperation } from '#actors/model/command.ts'
import { seenOf } from '#actors/model/seen.ts'
import type { BatchInput } from '#runtime/features/batches/batch-workflow.ts'
import { call } from '../api/client.ts'
import { command, hasNoAnswer, isApplied } from '../api/commands.ts'
import { useOwnTypes } from '../api/runtime.ts'
import { BATCH_TYPE, batchStarter } from '../batches/batches.tsx'
import { longAction, toast } from '../ui/dialog.tsx'
import { messageOf, Notice } from '../ui/states.tsx'
import { addressText, formatCount, plural, Text } from '../ui/text.tsx'

/** A dialog reads no more actors than this. */
const TARGETS_MAX = 100_000
const SHOWN_MAX = 200
const REFUSALS_SHOWN_MAX = 5

export interface ActorTarget extends Target {
  readonly isFailed?: boolean
  /** Set if the target is a dead letter. */
  readonly letter?: string | undefined
}

export function targetOf(actor: ListedView): ActorTarget {
  return { address: actor.id, seen: seenOf(actor), isFailed: actor.status === 'error' }
}

export async function readActors(query: Input<'list'>, signal?: AbortSignal): Promise<ActorTarget[]> {
  const targets: ActorTarget[] = []
  while (targets.length < TARGETS_MAX) {
    const page = await call('list', { ...query, after: targets.at(-1)?.address }, signal)
    if (page.length === 0) break
    targets.push(...page.map(targetOf))
  }
  return targets
}

export interface ProblemScope {
  readonly problem: ProblemView
  /** Leaves out the members whose root actors this search does not find. */
  readonly search?: Input<'count'> | undefined
}

export async function readMembers({ problem: { id, type }, search }: ProblemScope): Promise<ProblemMember[]> {
  const members = await membersOf(id, page => call('problemMembers', { ...page, type }), TARGETS_MAX)
  const found =
    search && new Set((await readActors({ ...search, problem: id })).map(({ address }) => address))
  const wanted = members.filter(({ address }) => found?.has(rootOf(address)) ?? true)
  if (wanted.length === 0) throw new Error('nothing is left to act on')
  return wanted
}

/** Lists the targets of a dialog. */
export function Targets<One extends Target>({
  targets,
  noteOn,
  shownMax = SHOWN_MAX,
}: {
  targets: readonly One[]
  shownMax?: number | undefined
  noteOn?(target: One): ComponentChildren
}) {
  return (
    <>
      <ul class="targets small" tabIndex={0} aria-label="Actors">
        {targets.slice(0, shownMax).map((target, index) => (
          <li key={index}>
            <Text>{addressText(target.address)}</Text> {noteOn?.(target)}
          </li>
        ))}
        {targets.length > shownMax && <li>and {formatCount(targets.length - shownMax)} more</li>}
      </ul>
      {targets.length >= TARGETS_MAX && (
        <Notice tone="warning">These are the first by key. Narrow the search to reach the others.</Notice>
      )}
      <p class="muted small">
        Only these are affected, and any that changes before its turn is left as it is.
      </p>
    </>
  )
}

/** The error of a target that has got no request, because the operator has stopped the action. */
const STOPPED = new Error('stopped')

/**
 * Returns a function that sends a request for each target, and then shows `done`. Meanwhile the open dialog shows the
 * progress, and can stop the requests. The function throws if any target is left, and its next call tries only those.
 * @param unit what a target is, as in `call`
 */
export function oneByOne<One extends Target>(targets: readonly One[], done: string, unit = 'actor') {
  let left = targets
  return async (decide: (target: One) => Promise<unknown>): Promise<void> => {
    let [heldCount, doneCount, isStopped] = [0, targets.length - left.length, false]
    const stop = () => {
      isStopped = true
    }
    const showProgress = () => {
      longAction.value = { done: doneCount, total: targets.length, units: `${unit}s`, stop }
    }
    showProgress()
    const errors = await decideEach(left, async target => {
      if (isStopped) throw STOPPED
      if ((await decide(target)) === false) heldCount++
      doneCount++
      if (longAction.peek()?.stop === stop) showProgress()
    })
    // After this dialog was closed, another one may have begun an action of its own.
    if (longAction.peek()?.stop === stop) longAction.value = undefined
    if (heldCount > 0) toast(`It is held for ${plural(heldCount, unit)}, and is applied later.`, 'info')
    left = [...errors.keys()]
    if (left.length === 0) return toast(done)
    const counts = `${formatCount(doneCount)} of ${plural(targets.length, unit)} confirmed`
    throw new Error([`${isStopped ? 'Stopped: ' : ''}${counts}.`, ...reasonsFor(errors, unit)].join('\n'))
  }
}

/** Says why targets are left: they were not reached, their requests have had no answer, or they were refused. */
function reasonsFor(errors: ReadonlyMap<Target, Error>, unit: string): string[] {
  const {
    unsent = [],
    unanswered = [],
    refused = [],
  } = Object.groupBy(errors, ([, error]) => {
    if (error === STOPPED) return 'unsent'
    return hasNoAnswer(error) ? 'unanswered' : 'refused'
  })
  const reasons = refused.slice(0, REFUSALS_SHOWN_MAX).map(([{ address }, error]) => {
    const message = messageOf(error)
    return message.includes(address) ? message : `${addressText(address)}: ${error.message}`
  })
  if (refused.length > reasons.length)
    reasons.push(`and ${plural(refused.length - reasons.length, 'more refusal')}`)
  if (unanswered.length > 0)
    reasons.push(
      `No answer for ${plural(unanswered.length, unit)}. ${messageOf(unanswered[0]![1])}`,
      'Press the button again: nothing takes effect twice.',
    )
  if (unsent.length > 0) reasons.push(`${plural(unsent.length, unit)} left untouched.`)
  return reasons
}

/** Does to one target what a batch would do. Resolves with false if its actor holds that for later. */
export async function applyOperation(
  { address, seen, isFailed, letter }: ActorTarget,
  operation: BatchOperation,
  reason: string | undefined,
): Promise<unknown> {
  const target = { address, seen }
  if (letter !== undefined)
    return isApplied(await command('retryDeadLetter', { address, id: letter, reason }), 'the dead letter')
  if ('send' in operation)
    return isApplied(await command('send', { ...target, event: operation.send }), operation.send.type)
  if ('cancel' in operation)
    return isApplied(await command('cancel', { ...target, reason: operation.cancel }), 'the cancellation')
  if ('terminate' in operation) return command('terminate', { ...target, reason: operation.terminate })
  if ('upgrade' in operation) return command('upgrade', { ...target, reason, ...Object(operation.upgrade) })
  return command('retry', { ...target, reason, resume: isFailed || undefined, ...Object(operation.retry) })
}

/**
 * Whether the page may leave a bulk action to a batch. A batch is an actor, so the caller needs the right to its type.
 */
export function useMayBatch(): boolean {
  return useOwnTypes()?.includes(BATCH_TYPE) ?? true
}

export const KEEP_OPEN = 'This page sends a request for each, so keep it open until it is done.'

/** Returns the function that carries out a dialog's operation: in a batch if it may, or else from this page. */
export function bulkRunner(targets: readonly ActorTarget[], mayBatch: boolean, done: string, unit?: string) {
  const start = batchStarter(seenList(targets))
  const runHere = oneByOne(targets, done, unit)
  return (title: string, input: BatchInput, reason: string | undefined): Promise<void> =>
    mayBatch
      ? start(title, input, reason || undefined)
      : runHere(target => applyOperation(target, input.order, reason || undefined))
}
