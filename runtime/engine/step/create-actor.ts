/**
 * Creates actors: a root by a start command or by its first message, a child by its parent. Also decides whether a
 * command starts a new actor at the address of one that has ended.
 */

import { decode, encodePayload } from '../../../actors/codec/codec.js'
import { NotStartedError } from '../../../actors/errors/errors.js'
import { type Address, addressOf, idOf, parentOf, typeOf } from '../../../actors/model/address.js'
import type { Command, OperatorCommand, StartCommand } from '../../../actors/model/command.js'
import { implicitStartIdOf } from '../../../actors/model/command-id.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import type { ActorInstance } from './actor-instance.js'
import type { Application, StepDeps } from './application.js'
import { isExternalOperation } from './apply-operation.js'
import type { Bindings } from './bindings.js'
import type { Creation } from './draft.js'

/**
 * The start command to apply before this one, whose target does not exist. Undefined when the command must be
 * refused.
 * @param version default: the newest
 */
export function implicitStartFor(
  command: Command,
  deps: Pick<StepDeps, 'bindings'>,
  version?: string,
): StartCommand | undefined {
  if (command.kind !== 'message' || parentOf(command.target) !== undefined) return undefined
  const { type, key } = idOf(command.target)
  if (!deps.bindings.has(type)) return undefined
  const { create } = deps.bindings.definitionOf(type, version)
  if (command.start === undefined && create === undefined) return undefined
  const input = command.start === undefined ? decode(encodePayload(create!(key))) : command.start.input
  const { target, sender, at, trace } = command
  return {
    kind: 'start',
    commandId: implicitStartIdOf(command.commandId),
    target,
    input,
    ...(version === undefined ? {} : { version }),
    ...(sender === undefined ? {} : { sender }),
    ...(at === undefined ? {} : { at }),
    ...(trace === undefined ? {} : { trace }),
  }
}

/** @param before the ended actor that a start replaces */
export function rootCreation(
  command: Command,
  deps: StepDeps,
  before?: ActorInstance,
): Creation | Application {
  if (command.kind === 'start') {
    const { type, key } = idOf(command.target)
    const version = command.version ?? deps.bindings.current(type).version
    return {
      address: addressOf(type, key),
      binding: deps.bindings.find(type, version, [], command.target),
      version,
      child: undefined,
      link: command.isDetached === true ? undefined : command.link,
      seqBefore: before?.record.seq ?? 0,
      atBefore: before?.record.at ?? Number.NEGATIVE_INFINITY,
    }
  }
  // The message was for an earlier instance, and no sender waits for it.
  if (command.kind === 'message' && command.instance !== undefined) return { kind: 'dropped' }
  if (command.kind === 'message' || isExternalOperation(command)) return new NotStarted(command.target)
  return { kind: 'dropped' }
}

/** The refusal of a command without an actor. Most of these start one instead, so the error is created when it is read. */
export class NotStarted {
  readonly kind = 'refused'
  readonly #address: Address
  #error: NotStartedError | undefined

  constructor(address: Address) {
    this.#address = address
  }

  get error(): NotStartedError {
    this.#error ??= new NotStartedError(this.#address)
    return this.#error
  }
}

export function childCreation(
  before: ActorInstance | undefined,
  command: OperatorCommand,
  deps: StepDeps,
): Creation {
  const order = command.order as Extract<OperatorCommand['order'], { type: 'spawn' }>
  const { type } = idOf(command.target)
  return {
    address: command.target,
    binding: deps.bindings.find(type, order.version, order.srcs, command.target),
    version: order.version,
    child: { srcs: order.srcs, token: order.token, syncSnapshot: order.syncSnapshot },
    seqBefore: before?.record.seq ?? 0,
    atBefore: before?.record.at ?? Number.NEGATIVE_INFINITY,
  }
}

/** By the `reopen` option of the newest definition. */
export function mayReopen(
  { address, status, child }: ActorRecord,
  { bindings, format }: Pick<StepDeps, 'bindings' | 'format'>,
): boolean {
  if (status === 'active' || child !== undefined || format < FORMAT_OF.reopening) return false
  const { reopen } = bindings.current(typeOf(address))
  return reopen === 'ended' || (reopen === 'failed' && status !== 'done')
}

/**
 * The `callerVersion` of a command that may start its actor.
 * @param deploy of a member, which names its version only while members differ. Other clients do if the type has older versions.
 */
export function callerVersionFor(
  command: Command,
  bindings: Bindings,
  deploy?: { isMixed(type: string): boolean },
): string | undefined {
  if (command.kind !== 'start' && command.kind !== 'message') return undefined
  const type = typeOf(command.target)
  if (deploy?.isMixed(type) === false || !bindings.has(type) || parentOf(command.target) !== undefined)
    return undefined
  const { version, previous, create } = bindings.current(type)
  if (deploy === undefined && previous.length === 0) return undefined
  return command.kind === 'start' || (command.start ?? create) !== undefined ? version : undefined
}
