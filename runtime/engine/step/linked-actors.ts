/**
 * Root actors that an actor starts and waits for. Each has its own key, version and history, in the shard of its key.
 * The start command carries the token of the waiting task, and the actor's outcome is sent back under that token.
 *
 * Invariant: a task stays `linked` while its actor may have to be cancelled. Meanwhile its input is replaced by the
 * actor's address.
 */

import { toErrorValue } from '../../../actors/codec/codec.js'
import { type Address, addressOf } from '../../../actors/model/address.js'
import type { InvocationToken } from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { StartSource } from '../../../actors/model/logic.js'
import { type Invocation, invocationIn, type Task, taskAt } from '../../../actors/model/record.js'
import { OptionNames } from '../../../actors/options/option-names.js'
import { itemsOf } from '../../../actors/util/shared-list.js'
import type { Start } from '../../../machines/index.js'
import { type Draft, replaceTask } from './draft.js'

/** Replaces the input of a linked task. */
interface LinkedActor {
  readonly address: Address
  /** Whether the actor keeps running when the invocation is cancelled. */
  readonly isAbandoned: boolean
}

/** Milliseconds between checks whether all members support a start command with a link. */
const FORMAT_WAIT_MS = 5_000

export function startLinked(
  draft: Draft,
  { id, epoch }: Invocation,
  index: number,
  { actorType, isWatch, isDetached }: StartSource,
): void {
  const invocation = invocationIn(draft.invocations, { id, epoch })!
  const task = taskAt(invocation, index)!
  const link = draft.token(id, epoch, index, task.attempt)
  if (task.resumes) {
    const { address: sender, at } = draft
    const { address: target } = task.input as LinkedActor
    replaceTask(draft, invocation, index, { input: task.input, attempt: task.attempt, state: 'linked' })
    const order = { type: 'resume', token: link } as const
    return draft.send({ kind: 'operator', commandId: draft.mintCommandId(), sender, target, at, order })
  }
  try {
    const { key, input, cancel } = requestIn(task.input)
    assertNames(draft, START_NAMES, task.input)
    if (isDetached && (task.input as Start<unknown>).cancel !== undefined)
      throw new TypeError('cancel: not allowed with { wait: false }, since such an actor is never cancelled')
    const target = addressOf(actorType, key)
    if (!draft.mayUse(isDetached ? FORMAT_OF.detachedStarts : FORMAT_OF.links)) {
      replaceTask(draft, invocation, index, { ...task, state: 'waiting', dueAt: draft.at + FORMAT_WAIT_MS })
      return
    }
    const linked: LinkedActor = {
      address: target,
      isAbandoned: isWatch ?? isDetached ?? cancel === 'abandon',
    }
    replaceTask(draft, invocation, index, { input: linked, attempt: task.attempt, state: 'linked' })
    const { address: sender, at } = draft
    const commandId = draft.mintCommandId()
    if (isWatch)
      draft.send({ kind: 'operator', commandId, sender, target, at, order: { type: 'watch', token: link } })
    else
      draft.send({
        kind: 'start',
        commandId,
        sender,
        target,
        at,
        input,
        link,
        ...(isDetached && { isDetached }),
      })
  } catch (error) {
    replaceTask(draft, invocation, index, { ...task, state: 'parked' })
    const commandId = draft.mintCommandId()
    const outcome = { status: 'error', error: toErrorValue(error), retry: false } as const
    draft.send({
      kind: 'result',
      commandId,
      sender: draft.address,
      target: draft.address,
      token: link,
      outcome,
    })
  }
}

const START_NAMES = new OptionNames<Start<unknown>>('the input of starts', {
  key: true,
  input: true,
  cancel: true,
})

/** Before format 5 wrong names in the input of a start or an ask were ignored. @throws TypeError */
export function assertNames(draft: Draft, names: OptionNames<never>, input: unknown): void {
  const problem = names.problem(input)
  if (problem !== undefined && draft.mayUse(FORMAT_OF.checkedInputNames)) throw new TypeError(problem.message)
}

/** An actor watches with one invocation at a time, so its newest token replaces the one before. */
export function addWatcher(draft: Draft, token: InvocationToken): void {
  draft.mayUse(FORMAT_OF.watchers)
  draft.watchers = [...draft.watchers.filter(({ actor }) => actor !== token.actor), token]
}

const CANCEL = ['wait', 'request', 'abandon']

function requestIn(given: unknown): { key: string; input: unknown; cancel: unknown } {
  const {
    key,
    input,
    cancel = 'wait',
  } = (typeof given === 'object' && given !== null ? given : {}) as {
    key?: unknown
    input?: unknown
    cancel?: unknown
  }
  if (typeof key !== 'string')
    throw new TypeError(`an actor is started with { key, input }: expected a string key, found ${typeof key}`)
  if (!CANCEL.includes(cancel as string))
    throw new TypeError(
      `cancel: expected ${CANCEL.map(one => `'${one}'`).join(', ')}, found ${String(cancel)}`,
    )
  return { key, input, cancel }
}

/** Cancels the actors that an invocation started, except abandoned ones. */
export function cancelLinked(draft: Draft, { id, epoch, tasks }: Invocation): void {
  for (const [index, { state, input, attempt }] of itemsOf(tasks).entries()) {
    if (state !== 'linked') continue
    const { address: target, isAbandoned } = input as LinkedActor
    if (isAbandoned) continue
    const { address: sender, at } = draft
    const order = { type: 'cancel', token: draft.token(id, epoch, index, attempt) } as const
    draft.send({ kind: 'operator', commandId: draft.mintCommandId(), sender, target, at, order })
  }
}

/** Whether `cancelLinked` asks the actor of this task to end. */
export function isCancelled({ state, input }: Task): boolean {
  return state === 'linked' && !(input as LinkedActor).isAbandoned
}

/** The actor that a task of `starts` has started, also if its result is held or the task waits to resume it. */
export function startedAddress({ input }: Task): Address | undefined {
  return 'isAbandoned' in Object(input) ? (input as LinkedActor).address : undefined
}

/** The actor that a task has started and waits for. */
export function linkedAddress({ state, input }: Task): Address | undefined {
  return state === 'linked' ? (input as LinkedActor).address : undefined
}
