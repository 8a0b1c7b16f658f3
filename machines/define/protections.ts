/**
 * Extends the protections of the newest version to the older ones, since a caller does not know an actor's version.
 *
 * An older version inherits a protection that can only help it. Any other protection could stop its actors: they may
 * still wait for an event that is now internal, or that a new schema would refuse. So the newest definition is refused
 * until the older one has such an option of its own. An option that deletes data is never inherited.
 *
 * `rememberIdsMs` depends on the runtime's limits, so the engine compares it (step/recent-commands.ts).
 */

import type { EventObject } from 'xstate'
import type { Behavior } from '#actors/model/definition.ts'
import { listsEvent } from '../statechart/interpreter/state-tree.ts'
import { knowsEvent, machineOf } from '../statechart/machine-of.ts'
import { sampleCancelEvent } from './check-options.ts'
import { Problems } from './problems.ts'

/** Returns the older version with the protections that it inherits. No replay reads them. */
export function withInheritedProtections(older: Behavior, newest: Behavior): Behavior {
  if (older === newest || older.kind === 'workflow') return older
  // A deferred event has the same effect as if it had come a little later, which the machine must expect anyway.
  const inheritsDefer = older.kind === 'machine' && older.options.defer === undefined
  return {
    ...older,
    ...(newest.onBug !== undefined && { onBug: newest.onBug }),
    ...(inheritsDefer && { defer: newest.defer, doubleClickMs: older.doubleClickMs ?? newest.doubleClickMs }),
  }
}

/** @throws SetupError `InvalidDefinition` if an older version lacks a protection that it cannot inherit. */
export function assertOlderVersionsProtected(newest: Behavior): void {
  const problems = new Problems(`definition '${newest.type}'`)
  for (const older of newest.previous)
    for (const { option, names, waiver } of lackedProtections(older, newest))
      problems.add(
        'previous',
        `version '${older.version}' lacks the '${option}'${names ? ` for ${names.join(', ')}` : ''} of version ` +
          `'${newest.version}', which it cannot safely inherit: give version '${older.version}' its own '${option}'` +
          (waiver ? `, such as ${waiver} to leave its actors as they are` : ''),
      )
  problems.assertNone()
}

interface Lacked {
  readonly option: string
  /** The event types or tools that are concerned. If absent, the whole option is. */
  readonly names?: readonly string[]
  /** A value with which the older version goes without the protection. */
  readonly waiver?: string
}

function lackedProtections(older: Behavior, newest: Behavior): Lacked[] {
  const isLacked = (option: string) =>
    newest.options[option] !== undefined && older.options[option] === undefined
  const lacked: Lacked[] = []

  if (isLacked('internalEvents'))
    lacked.push({ option: 'internalEvents', names: exposedEvents(older, newest), waiver: '[]' })
  // A machine may rely on its answer to an ask whose event it ignores.
  if (isLacked('unhandled') && newest.unhandled === 'refuse')
    lacked.push({ option: 'unhandled', waiver: "'default'" })
  // The older version may defer other events, for which a double click means something else.
  if (isLacked('doubleClickMs') && older.defer !== undefined)
    lacked.push({ option: 'doubleClickMs', waiver: "'10s'" })
  if (isLacked('cancelEvent') && takesEvent(older, sampleCancelEvent<EventObject>(newest.options)!.type))
    lacked.push({ option: 'cancelEvent' })

  if (older.toolNames === undefined) {
    const byEvent = older.kind === 'workflow' ? ['events', 'accepts', 'replies'] : ['events']
    lacked.push(...byEvent.map(option => uncheckedEvents(older, newest, option)))
  } else {
    if (isLacked('tokenBudget'))
      lacked.push({ option: 'tokenBudget', waiver: 'a budget that it will not reach' })
    const names = unapprovedTools(older, newest)
    lacked.push({ option: 'toolApproval', names, waiver: "'not-applicable' for each of these tools" })
  }
  return lacked.filter(({ names }) => names?.length !== 0)
}

/** Returns the event types that are internal in the newest version, and that anyone can send to the older machine. */
export function exposedEvents(older: Behavior, newest: Behavior): string[] {
  if (older.kind !== 'machine') return []
  // Either the list or the machine may have a wildcard, so the event types of both are tried.
  const types = new Set([...(newest.internalEvents ?? []), ...(machineOf(older.logic)?.events ?? [])])
  return [...types].filter(
    type =>
      listsEvent(newest.internalEvents, type) &&
      !listsEvent(older.internalEvents, type) &&
      knowsEvent(older.logic, type),
  )
}

/** Compares an option that has a schema or a function for each event type. */
function uncheckedEvents(older: Behavior, newest: Behavior, option: string): Lacked {
  const own = older.options[option]
  const unchecked = keysOf(newest.options[option]).filter(type => !keysOf(own).includes(type))
  // If the older version has the option at all, its author has listed the events that Perdure cannot see.
  const names = unchecked.filter(type => takesEvent(older, type) ?? own === undefined)
  const check = option === 'accepts' ? 'a function' : 'a schema'
  return { option, names, waiver: `${check} that lets everything pass` }
}

/** Whether the version has that type of event. Undefined if only a workflow's TypeScript types or code would tell. */
function takesEvent({ kind, logic, storeEvents, options }: Behavior, type: string): boolean | undefined {
  if (storeEvents !== undefined) return storeEvents.includes(type)
  if (kind === 'machine') return knowsEvent(logic, type)
  if ([options.events, options.accepts, options.replies].some(byType => keysOf(byType).includes(type)))
    return true
  // A workflow with `events` takes only those, unless `types` declares further ones.
  const hasClosedList = options.events !== undefined && !('events' in Object(options.types))
  return hasClosedList ? false : undefined
}

/** Returns the tools of the older agent about whose approval only the newest version decides. */
function unapprovedTools(older: Behavior, newest: Behavior): string[] {
  // `prepareCall` may give the older agent any tool.
  const mayAddTools = older.options.prepareCall !== undefined
  const added = mayAddTools ? [...keysOf(newest.options.tools), ...keysOf(newest.options.toolApproval)] : []
  const tools = new Set([...keysOf(older.options.tools), ...added])
  return [...tools].filter(tool => decidesApproval(newest, tool) && !decidesApproval(older, tool))
}

function decidesApproval({ options: { toolApproval, tools } }: Behavior, tool: string): boolean {
  // The setting is one function for all tools, or an object with a value for each tool.
  if (typeof toolApproval === 'function' || keysOf(toolApproval).includes(tool)) return true
  return Object(tools)[tool]?.needsApproval !== undefined
}

function keysOf(byName: unknown): string[] {
  return Object.entries(byName ?? {}).flatMap(([name, value]) => (value === undefined ? [] : [name]))
}
