/**
 * Reports an event that a busy machine has ignored although one of its later states would take it. The event may have
 * come early, as after downtime, and `defer` would have kept it (step/early-events.ts).
 */

import type { IgnoredEarlyEvents } from '#actors/contract/system.js'
import { typeOf } from '#actors/model/address.js'
import type { Command } from '#actors/model/command.js'
import { FORMAT_OF } from '#actors/model/formats.js'
import type { ActorRecord } from '#actors/model/record.js'
import { isStatechart, listsEvent } from '#machines/index.js'
import type { ActorInstance } from '../step/actor-instance.js'
import { busyFor, deferrableEventOf } from '../step/busy-machine.js'
import { DOUBLE_CLICK_MS } from '../step/early-events.js'
import { isHashOf } from '../step/recent-commands.js'
import type { Applied } from '../step/step-result.js'
import type { Extension } from './extension.js'
import { LOGGED_TYPE_CHARS_MAX } from './lost-messages.js'
import type { OpenCommit } from './open-commit.js'

/** Counts them for `doctor`, since this process has owned the shard. */
export class IgnoredEvents implements Extension {
  early: IgnoredEarlyEvents | undefined

  dispatch({ ignoredEarly }: OpenCommit): void {
    if (ignoredEarly !== undefined)
      this.early = { ...ignoredEarly, count: ignoredEarly.count + (this.early?.count ?? 0) }
  }
}

/** Returns the step to record. @param actor before the step that has ignored the command */
export function reportIfEarly(
  open: OpenCommit,
  actor: ActorInstance,
  step: Applied,
  sentAt: number | undefined,
): Applied {
  const { binding, record } = actor
  const { address, command, at } = step.entry
  const isMachine = binding.edition === 2 && isStatechart(binding.logic)
  const type = isMachine ? deferrableEventOf(command, actor)?.type : undefined
  const busy = type === undefined ? undefined : busyFor(type, actor)
  if (type === undefined || busy === undefined) return step
  const event = type.slice(0, LOGGED_TYPE_CHARS_MAX)
  const warn = (message: string, isOnce: true | 'type'): void => {
    const fields = { event, commandId: command.commandId }
    open.deferred.push({ address, line: { level: 'warn', fields, message, isOnce } })
  }
  if (command.listedAt !== undefined) {
    warn(
      `'${event}' was ignored as a double click. If equal events must both count, give them a field that differs`,
      'type',
    )
    return step
  }
  const isListed = listsEvent(binding.defer, type)
  // The newest version decides, so that the option also reaches actors that began before it was set.
  const { expectsUnknown } = open.options.bindings.current(typeOf(address))
  const isExpected = expectsUnknown === true || !busy.mayTakeLater()
  if ((isExpected && !isListed) || repeatsLastEvent(record, command, sentAt ?? at)) return step
  const remedy = isListed
    ? `'defer' has no effect until the cluster writes format ${FORMAT_OF.deferredEvents}`
    : "List it under 'defer', or set unhandled: 'ignore' if this is expected"
  warn(
    `${address} has ignored '${event}' while it was busy. If the event came early, send it again under a new id. ${remedy}`,
    true,
  )
  open.ignoredEarly = { count: (open.ignoredEarly?.count ?? 0) + 1, actor: address, event }
  return { ...step, isEarly: true }
}

/** A machine without `defer` is meant to ignore a double click. */
function repeatsLastEvent({ recent }: ActorRecord, command: Command, sentAt: number): boolean {
  const last = recent.findLast(({ handled }) => handled)
  return (
    last !== undefined && Math.abs(sentAt - last.at) <= DOUBLE_CLICK_MS && isHashOf(last.payload, command)
  )
}
