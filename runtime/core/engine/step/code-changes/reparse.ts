/**
 * Passes the stored input and events of an actor through the schemas of the version that it is upgraded to.
 *
 * Invariants: the entry holds what the schemas have changed, so a replay runs none. A stored value is what the old
 * schema returned, so a conversion that both schemas make, such as from euros to cents, is not made a second time.
 */

import { digest } from '#actors/codec/digest.ts'
import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { ActorEvent, Command, ReparsedValues } from '#actors/model/command.ts'
import { type Behavior, type Conversion, upgradesByReplay } from '#actors/model/definition.ts'
import type { Parsed, Parser } from '#actors/model/logic.ts'
import { type ActorRecord, plainRecord, type Timer } from '#actors/model/record.ts'
import { runDeterministically, seedWithActor } from '#machines/index.ts'
import { type ActorInstance, isDelayedEvent } from '../actor-instance.ts'
import { storable } from '../parse-command.ts'

/** The entry keeps what the schemas return, so it need not record their `entropy`. */
type Moment = Pick<ActorRecord, 'address' | 'position' | 'at'> & { readonly entropy: string | undefined }

export interface Reparser extends Conversion {
  /** The values that the schemas have changed so far, if any. */
  readonly changed: ReparsedValues | undefined
}

/**
 * Returns the reparser for a replay. It gives the values that the entry holds, so they must be asked for in the same
 * order.
 */
export function recordedReparser(changed: ReparsedValues | undefined): Reparser {
  const values = new Map(changed)
  let count = 0
  const next = <Value>(stored: Value): Value => {
    const index = count++
    return values.has(index) ? (values.get(index) as Value) : stored
  }
  return { input: next, event: next, changed }
}

/** Converts stored values with the new schemas. Throws InvalidEventError for a value that does not pass. */
export class SchemaReparser implements Reparser {
  readonly #from: Parser | undefined
  readonly #to: Behavior
  readonly #moment: Moment
  readonly #limits: Limits
  readonly #changed: [number, unknown][] = []
  /** Caches successful results, since an asynchronous schema prepares only one result for equal values. */
  readonly #passed = new Map<string, Parsed>()
  #count = 0

  constructor(from: Behavior, to: Behavior, moment: Moment, limits: Limits) {
    this.#from = from.parser
    this.#to = to
    this.#moment = moment
    this.#limits = limits
  }

  get changed(): ReparsedValues | undefined {
    return this.#changed.length === 0 ? undefined : this.#changed
  }

  input(input: unknown): unknown {
    return this.#reparse(
      INPUT,
      input,
      parser => parser.input(input),
      parser => parser.schemas?.input,
    )
  }

  event(event: ActorEvent, where: string): ActorEvent {
    return this.#reparse(
      `the event '${event.type}' ${where}`,
      event,
      parser => parser.event(event),
      parser => parser.schemas?.events?.[event.type],
    ) as ActorEvent
  }

  /**
   * Returns one stored value as the new version should get it, and notes it for the entry if it has changed.
   *
   * The value is run through both schemas: `parsed` is the result of the new schema, and `again` that of the old one.
   * If the old schema would change the stored value once more, it makes a conversion that must not be repeated.
   */
  #reparse(
    what: string,
    stored: unknown,
    parse: (parser: Parser) => Parsed,
    schemaOf: (parser: Parser) => unknown,
  ): unknown {
    const index = this.#count++
    const { parser, version } = this.#to
    if (parser === undefined) return stored
    const { address, position, at, entropy } = this.#moment
    const run = (schemas: Parser): Parsed => {
      const seed = seedWithActor(position, `${address} ${index}`)
      const { value, problem } = runDeterministically({ at, seed, entropy }, () => parse(schemas))
      // The cache tells the new parser from the old one, and an input from an event.
      const key = `${schemas === parser} ${what === INPUT} ${digest(stored)}`
      if (problem !== undefined) return this.#passed.get(key) ?? { problem }
      const passed = { value: storable(address, `what the schema returns for ${what}`, value, this.#limits) }
      this.#passed.set(key, passed)
      return passed
    }
    const refusal = (problem: string) =>
      new InvalidEventError(address, `${what} to match its schema in version ${version}`, problem)
    const oldSchema = this.#from && schemaOf(this.#from)
    const parsed = run(parser)
    const again = oldSchema === undefined ? { value: stored } : run(this.#from!)
    if (parsed.problem !== undefined) {
      // Both versions share this schema, which has accepted the value once. It only refuses its own output.
      if (oldSchema !== undefined && oldSchema === schemaOf(parser)) return stored
      throw refusal(parsed.problem + (again.problem === undefined ? '' : `. ${ALREADY_CONVERTED}`))
    }
    const value =
      again.problem === undefined ? convertedOnce(stored, again.value, parsed.value) : parsed.value
    if (value === TWICE) throw refusal(`a value that it would convert a second time. ${ALREADY_CONVERTED}`)
    if (!isEqual(value, stored)) this.#changed.push([index, value])
    return value
  }
}

const INPUT = 'its input'

const ALREADY_CONVERTED =
  'The stored value is what the old schema returned: let the new schema accept that, or use one schema object in both versions'

const TWICE = Symbol('converted twice')

/**
 * Keeps a stored value from being converted twice. Returns `parsed`, except that a part keeps its stored value if both
 * schemas convert it in the same way. Returns `TWICE` if they convert a part differently.
 *
 * Suppose both schemas convert euros to cents, and 5 euros were stored as 500. Then `again` and `parsed` are both
 * 50,000, and the result is 500.
 * @param again what the old schema returns for `stored`
 * @param parsed what the new schema returns for `stored`
 */
function convertedOnce(stored: unknown, again: unknown, parsed: unknown): unknown {
  if (stored === undefined || isEqual(stored, again)) return parsed
  if (hasParts(stored) && hasParts(again) && hasParts(parsed)) {
    const parts = Object.keys(parsed).map(key => [key, convertedOnce(stored[key], again[key], parsed[key])])
    if (parts.some(([, part]) => part === TWICE)) return TWICE
    if (!Array.isArray(parsed)) return Object.fromEntries(parts)
    if (parsed.length === stored.length) return parts.map(([, part]) => part)
  }
  return isEqual(parsed, again) || isEqual(parsed, stored) ? stored : TWICE
}

function hasParts(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype
}

function isEqual(a: unknown, b: unknown): boolean {
  return a === b || digest(a) === digest(b)
}

/** Runs the asynchronous schemas of an upgrade in advance, since its step cannot wait for them. */
export async function awaitReparsing({ record, binding }: ActorInstance, to: Behavior): Promise<void> {
  if (to.parser === undefined || record.status !== 'active' || record.version === to.version) return
  const old = { record: plainRecord(record), behavior: binding.behavior }
  const parsers = [to.parser, old.behavior.parser]
  const checks: unknown[] = []
  // This conversion changes nothing. It visits the values that the upgrade will convert, and starts their checks. The
  // argument `true` (`isCopy`) says that the step will get an equal value instead of this object.
  const checking: Conversion = {
    input(input) {
      for (const parser of parsers) checks.push(parser?.checkInput(input, true))
      return input
    },
    event(event) {
      for (const parser of parsers) checks.push(parser?.checkEvent(event, true))
      return event
    },
  }
  to.migration.workflow?.convert(old, checking, upgradesByReplay(old.behavior, to))
  convertDelayed(old.record.timers, checking)
  convertDeferred([...(record.earlyEvents ?? []), ...(record.quarantine?.held ?? [])], checking)
  await Promise.all(checks)
}

/** The timers, with the events that were sent with a delay converted. */
export function convertDelayed(timers: readonly Timer[], conversion: Conversion): readonly Timer[] {
  return timers.map(timer =>
    isDelayedEvent(timer)
      ? { ...timer, event: conversion.event(timer.event, 'that was sent with a delay') }
      : timer,
  )
}

/** Converts the events that a machine has deferred. Other held commands are parsed when they are released. */
export function convertDeferred(commands: readonly Command[], conversion: Conversion): readonly Command[] {
  return commands.map(command =>
    command.kind === 'message' && command.deferredSeq !== undefined
      ? { ...command, event: conversion.event(command.event, 'that was deferred') }
      : command,
  )
}
