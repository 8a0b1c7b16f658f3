/**
 * The command ids that an actor remembers, so that a repeated command gets the first outcome. Only commands from
 * outside the engine are remembered, including results reported by external workers. Internal commands are identified
 * by their token or commit.
 */

import { payloadHash } from '../../../actors/codec/digest.js'
import { type ErrorValue, IdConflictError } from '../../../actors/errors/errors.js'
import { limits } from '../../../actors/limits/limits.js'
import type { ActorEvent, Command, MessageCommand } from '../../../actors/model/command.js'
import type { RecentCommand } from '../../../actors/model/record.js'
import { requestOf } from '../../../actors/model/revision.js'
import { BoundedMap } from '../../../actors/util/bounded-map.js'
import type { ActorInstance } from './actor-instance.js'
import type { Application } from './application.js'
import { isExternalOperation } from './apply-operation.js'
import type { Draft } from './draft.js'
import { parseCommand } from './parse-command.js'

/** Cached hashes of events that have only a type, and the length of such a type. */
const CACHED_HASHES_MAX = 1_024
const CACHED_TYPE_CHARS_MAX = 64

/** Remembers a command and forgets the oldest ones. */
export function remember(draft: Draft, command: Command, error: ErrorValue | undefined): void {
  if (command.sender !== undefined || !isFromOutside(command)) return
  const { recentCommandsMax, recentCommandAgeMsMax } = draft.limits
  // A redriven command, or a further result of an attempt, replaces its earlier outcome. Any other id is new.
  const isAgain = command.redriven !== undefined || command.kind === 'result'
  const others = isAgain ? draft.recent.filter(one => one.commandId !== command.commandId) : draft.recent
  const since = draft.at - recentCommandAgeMsMax
  let expired = Math.max(0, others.length + 1 - recentCommandsMax)
  while (expired < others.length && others[expired]!.at < since) expired++
  const kept = others.slice(expired)
  kept.push(recentOf(draft, command, error))
  draft.recent = kept
}

function recentOf(draft: Draft, command: Command, error: ErrorValue | undefined): RecentCommand {
  const { commandId } = command
  const { seq, position, at, handled } = draft
  const payload = commandHash(command)
  const recent: RecentCommand =
    command.kind === 'start'
      ? { commandId, payload, seq, position, at, handled, created: true }
      : { commandId, payload, seq, position, at, handled }
  return error === undefined ? recent : { ...recent, error }
}

function isFromOutside(command: Command): boolean {
  const { kind } = command
  return kind === 'start' || kind === 'message' || kind === 'result' || isExternalOperation(command)
}

/** Hash of the command's content, to detect that an id is reused for another command. */
export function commandHash(command: Command): string {
  if ('sentHash' in command && command.sentHash !== undefined) return command.sentHash
  if (command.kind === 'start') return payloadHash(['start', command.input])
  if (command.kind === 'message') return messageHash(command)
  if (command.kind === 'result') return payloadHash(['result', command.outcome])
  return payloadHash(command.kind === 'operator' ? ['operator', requestOf(command.order)] : [command.kind])
}

/** Hashes of messages that have only a type. These are frequent and few, so they are cached. */
const bareHashes = new BoundedMap<string, string>(CACHED_HASHES_MAX)

function messageHash({ event, delayMs, isCall }: MessageCommand): string {
  if (isCall === true) return payloadHash(['call', event])
  const { type } = event
  if (delayMs !== undefined || type.length > CACHED_TYPE_CHARS_MAX || !isOnlyType(event))
    return payloadHash(['message', event, delayMs])
  return bareHashes.get(type) ?? bareHashes.keep(type, payloadHash(['message', event, undefined]))
}

function isOnlyType(event: ActorEvent): boolean {
  for (const key in event) if (key !== 'type') return false
  return true
}

/** The parsed command for the entry. A repetition is compared with the command as it was sent, since schemas may add ids and times. */
export function withSentHash(parsed: Command, sent: Command, draft: Draft): Command {
  if (parsed === sent || sent.sender !== undefined || (parsed.kind !== 'start' && parsed.kind !== 'message'))
    return parsed
  const sentHash = commandHash(sent)
  return sentHash !== commandHash(parsed) && draft.mayUse(5) ? { ...parsed, sentHash } : parsed
}

/** Before format 5, only the hash of the parsed command is known. */
function isParsedAs(
  { payload, position, at }: RecentCommand,
  command: Command,
  { binding }: ActorInstance,
): boolean {
  try {
    return payload === commandHash(parseCommand(command, binding, { position, at, limits }))
  } catch {
    return false
  }
}

/** For replay: the entry shows that the actor had forgotten this id by then, even if today's limits would keep it. */
export function withoutId(before: ActorInstance, { commandId, sender }: Command): ActorInstance {
  const { record } = before
  if (sender !== undefined || !record.recent.some(one => one.commandId === commandId)) return before
  return {
    ...before,
    record: { ...record, recent: record.recent.filter(one => one.commandId !== commandId) },
  }
}

/** The remembered outcome of this command id. @returns undefined when the actor does not remember it */
export function repetition(before: ActorInstance, command: Command): Application | undefined {
  if (command.sender !== undefined || command.redriven !== undefined || !isFromOutside(command))
    return undefined
  const recent = before.record.recent.find(one => one.commandId === command.commandId)
  if (recent === undefined) return undefined
  if (recent.payload === commandHash(command) || isParsedAs(recent, command, before))
    return { kind: 'repeated', recent }
  // Another result for that attempt: its token decides whether it still counts.
  if (command.kind === 'result') return undefined
  return { kind: 'refused', error: new IdConflictError(before.record.address, command.commandId) }
}
