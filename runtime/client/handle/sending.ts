/** Checks, sends and awaits commands from outside, for handles and for `Api`. */

import { toEndCommand, toMessageCommand, toStartCommand } from '../../../actors/contract/command-verbs.js'
import { heldIn } from '../../../actors/errors/errors.js'
import { TIMEOUT_MS_MAX } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { Caller } from '../../../actors/model/caller.js'
import type {
  Command,
  MessageCommand,
  Operation,
  OperatorCommand,
  StartCommand,
} from '../../../actors/model/command.js'
import type { Behavior } from '../../../actors/model/definition.js'
import type { Duration } from '../../../actors/options/duration.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import { mapMaybePromise } from '../../util/map-maybe-promise.js'
import {
  admitCommandId,
  admitDelay,
  admitEvent,
  admitInput,
  admitReason,
  admitWait,
  type IsRepeat,
} from './admission.js'
import { firstSince, type StateCondition } from './first-state.js'
import { awaitReply } from './replies.js'
import type { ActorService, SubmitUntil } from './service.js'
import type { Receipt } from './types.js'
import { type WaitOptions, wait } from './wait.js'

/** The target of a command, with the definition that checks it. */
export interface Recipient {
  readonly address: Address
  readonly behavior: Behavior
  readonly service: ActorService
}

type Sent = StartCommand | MessageCommand

export interface WaitLimits {
  /** `limits.askTimeoutMs` when absent. */
  readonly timeoutMs?: Duration
  readonly signal?: AbortSignal
}

/** Synchronous unless a schema is asynchronous. @throws InvalidEventError, InvalidKeyError, TooLargeError */
export function startCommand(
  to: Recipient,
  input: unknown,
  options: { id?: string; trace?: string; caller?: Caller },
): StartCommand | Promise<StartCommand> {
  const { address, behavior, service } = to
  const id = commandIdOf(to, options.id)
  const isRepeat = repeatCheck(to, options.id)
  return mapMaybePromise(
    admitInput(address, input, behavior, service.limits, service.logger, isRepeat),
    input => toStartCommand({ address, id, input, trace: options.trace, caller: options.caller }),
  )
}

export interface MessageOptions {
  readonly id?: string
  readonly start?: { readonly input: unknown }
  readonly delayMs?: Duration
  readonly isCall?: boolean
  readonly trace?: string
  readonly caller?: Caller
}

/** Synchronous unless a schema is asynchronous. @throws InvalidEventError, InvalidKeyError, TooLargeError */
export function messageCommand(
  to: Recipient,
  event: unknown,
  options: MessageOptions,
): MessageCommand | Promise<MessageCommand> {
  const { address, behavior, service } = to
  const { limits } = service
  const { start, trace, isCall, caller } = options
  const id = commandIdOf(to, options.id)
  const delayMs = options.delayMs === undefined ? undefined : admitDelay(address, options.delayMs)
  const isRepeat = repeatCheck(to, options.id)
  return mapMaybePromise(admitEvent(address, event, behavior, limits, service.logger, isRepeat), event =>
    start === undefined
      ? toMessageCommand({ address, id, event, delayMs, trace, isCall, caller })
      : mapMaybePromise(admitInput(address, start.input, behavior, limits, service.logger, isRepeat), input =>
          toMessageCommand({ address, id, event, delayMs, trace, isCall, caller, start: { input } }),
        ),
  )
}

/** @throws InvalidEventError, InvalidKeyError, TooLargeError */
export function endCommand(
  type: 'terminate' | 'cancel',
  to: Recipient,
  reason: string,
  { id, trace, caller }: { id?: string; trace?: string; caller?: Caller } = {},
): OperatorCommand {
  const { address, service } = to
  return toEndCommand(type, {
    address,
    id: commandIdOf(to, id),
    reason: admitReason(address, reason, service.limits),
    trace,
    caller,
  })
}

/** @throws InvalidEventError, TooLargeError */
export function quarantineCommand(to: Recipient, reason: string): OperatorCommand {
  return operatorCommand(to, {
    type: 'quarantine',
    reason: admitReason(to.address, reason, to.service.limits),
  })
}

export function releaseCommand(to: Recipient): OperatorCommand {
  return operatorCommand(to, { type: 'release' })
}

function operatorCommand({ address, service }: Recipient, order: Operation): OperatorCommand {
  return { kind: 'operator', commandId: service.mintId(), target: address, order }
}

/**
 * Calls `submit` after the client's earlier commands to the same root were sent: at once, unless a schema is asynchronous.
 * @param checking a command, or the request of an operation
 */
export function inOrder<Checked, Result>(
  to: Pick<Recipient, 'address' | 'service'>,
  checking: Checked | Promise<Checked>,
  submit: (checked: Checked) => Promise<Result>,
  waitLimits: WaitLimits = {},
): Promise<Result> {
  const { sendOrder } = to.service
  if (!(checking instanceof Promise) && !sendOrder.delays(to.address)) return submit(checking)
  // An invalid timeout must not leave a refusal unhandled.
  if (checking instanceof Promise) checking.catch(nothing)
  const options = waitOptions(to, waitLimits, SCHEMA, timeoutOf(to, waitLimits))
  return sendOrder.send(checking, { ...options, isReply: true }, submit)
}

/** Sends a command in its order, and waits for its reply without a timeout. */
export function submitInOrder(
  to: Recipient,
  command: Command | Promise<Command>,
  until?: SubmitUntil,
): Promise<AppliedCommand> {
  return inOrder(to, command, checked => to.service.submit(checked, until))
}

/**
 * Sends a command in its order, and waits for at most the caller's timeout.
 * @param until as for `submit`
 * @throws TimeoutError, and what `submit` throws
 */
export function submitWithin(
  to: Recipient,
  command: Sent | Promise<Sent>,
  waitLimits: WaitLimits,
  until?: SubmitUntil,
): Promise<AppliedCommand> {
  if (command instanceof Promise || to.service.sendOrder.delays(to.address))
    return submitLater(to, command, waitLimits, until)
  return submitNow(to, command, waitLimits, until, 0)
}

/** A function of its own, so that a command that need not wait allocates no closure. */
function submitLater(
  to: Recipient,
  command: Sent | Promise<Sent>,
  waitLimits: WaitLimits,
  until: SubmitUntil | undefined,
): Promise<AppliedCommand> {
  const { clock } = to.service
  const began = clock.elapsed()
  const submit = (checked: Sent) => submitNow(to, checked, waitLimits, until, clock.elapsed() - began)
  return inOrder(to, command, submit, waitLimits)
}

function submitNow(
  to: Recipient,
  command: Sent,
  waitLimits: WaitLimits,
  until: SubmitUntil | undefined,
  waitedMs: number,
): Promise<AppliedCommand> {
  const timeoutMs = timeoutOf(to, waitLimits)
  const options = waitOptions(to, waitLimits, `'${command.kind}'`, timeoutMs, command.commandId)
  const waiting = { ...options, leftMs: Math.max(0, timeoutMs - waitedMs), isReply: true }
  return wait<AppliedCommand>(waiting, (resolve, reject) => {
    to.service.submit(command, until).then(resolve, reject)
    return nothing
  })
}

/** The first state that matches after a command, within what is left of the caller's timeout since `began` (steady clock). */
export async function firstLater<Found>(
  to: Recipient,
  applied: AppliedCommand,
  condition: StateCondition<Found>,
  waitLimits: WaitLimits & { readonly began: number },
): Promise<Found> {
  const givenMs = timeoutOf(to, waitLimits)
  const leftMs = Math.max(0, givenMs - (to.service.clock.elapsed() - waitLimits.began))
  const waiting = waitOptions(to, waitLimits, STATE, givenMs, applied.commandId)
  return firstSince(to.address, to.service, condition, { ...waiting, leftMs }, applied)
}

/** Sends a call and waits for its reply, both within the caller's timeout. */
export async function callWorkflow(
  to: Recipient,
  event: unknown,
  options: MessageOptions & WaitLimits,
): Promise<{ readonly applied: AppliedCommand; readonly reply: unknown }> {
  const { address, service } = to
  const began = service.clock.elapsed()
  const command = messageCommand(to, event, { ...options, isCall: true })
  const applied = await submitWithin(to, command, options)
  const timeoutMs = timeoutOf(to, options)
  const leftMs = Math.max(0, timeoutMs - (service.clock.elapsed() - began))
  const waiting = {
    ...waitOptions(to, options, 'the wait for a reply', timeoutMs, applied.commandId),
    leftMs,
  }
  return { applied, reply: await awaitReply(address, service, applied, waiting) }
}

/** The receipt for a command that a cluster holds until a member has its actor's code. @throws any other error */
export function heldReceipt({ commandId: id }: Command, error: unknown): Receipt {
  const held = heldIn(error)
  if (held === undefined) throw error
  return { id, position: held.position, durability: 'replicated', duplicate: false, held: true }
}

/** The receipt for an applied command. */
export function receipt(applied: AppliedCommand): Receipt {
  return {
    id: applied.commandId,
    position: applied.position,
    durability: applied.durability ?? 'disk',
    duplicate: applied.duplicate,
  }
}

/** Options for waiting for a state without a command. */
export function waitForState(to: Recipient, waitLimits: WaitLimits): WaitOptions {
  return waitOptions(to, waitLimits, STATE, timeoutOf(to, waitLimits))
}

const STATE = 'the wait for a state'
const SCHEMA = 'the wait for an asynchronous schema, before anything was sent,'
const nothing = () => {}

function waitOptions(
  { address, service }: Pick<Recipient, 'address' | 'service'>,
  { signal, timeoutMs: given }: WaitLimits,
  what: string,
  timeoutMs: number,
  commandId?: string,
): WaitOptions {
  const isDefault = given === undefined || given === TIMEOUT_MS_MAX
  return { service, leftMs: timeoutMs, signal, address, what, timeoutMs, commandId, isDefault }
}

function timeoutOf(
  { address, service }: Pick<Recipient, 'address' | 'service'>,
  { timeoutMs }: WaitLimits,
): number {
  return timeoutMs === undefined ? service.limits.askTimeoutMs : admitWait(address, 'a time-out', timeoutMs)
}

function commandIdOf({ address, service }: Recipient, id: string | undefined): string {
  return id === undefined ? service.mintId() : admitCommandId(address, id)
}

function repeatCheck(to: Recipient, id: string | undefined): IsRepeat | undefined {
  return id === undefined ? undefined : () => to.service.remembers(to.address, id)
}
