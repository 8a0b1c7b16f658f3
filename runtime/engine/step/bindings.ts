/**
 * Finds the code for an actor: by type and version for a root actor, and by its path of sources for a child.
 */

import { SetupError, UnavailableError, UnknownTypeError } from '../../../actors/errors/errors.js'
import { idOf } from '../../../actors/model/address.js'
import { type Behavior, behavior, type Definition } from '../../../actors/model/definition.js'
import type { ActorLogic, ChildSource } from '../../../actors/model/logic.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import { frozenLogic } from '../../../machines/index.js'
import type { Binding } from './actor-instance.js'

export class Bindings {
  readonly #current = new Map<string, Behavior>()
  readonly #versions = new Map<string, Behavior>()
  /** Code of root actors by type and version. Nested maps avoid building a string key for each lookup. */
  readonly #roots = new Map<string, Map<string, Binding>>()
  readonly #children = new Map<string, Binding>()
  readonly #isFrozen: boolean
  /** The types that the user defined. */
  readonly types: readonly string[]

  /**
   * @param isFrozen whether a step fails when it changes its arguments in place.
   * @param builtIn Perdure's own definitions, which are not listed in `types`.
   * @throws SetupError `InvalidDefinition` when two definitions have the same type and version, or two current ones
   * the same type.
   */
  constructor(
    definitions: readonly Definition[],
    {
      isFrozen = false,
      builtIn = [],
    }: { readonly isFrozen?: boolean; readonly builtIn?: readonly Definition[] } = {},
  ) {
    this.#isFrozen = isFrozen
    if (definitions.length === 0)
      throw new SetupError('InvalidDefinition', "expected at least one definition in 'actors', found none")
    for (const definition of [...definitions, ...builtIn]) {
      const given = definition[behavior]
      if (given === undefined)
        throw new SetupError(
          'InvalidDefinition',
          `expected a definition from defineActor in 'actors', found ${typeof definition}`,
        )
      if (this.#current.has(given.type))
        throw new SetupError(
          'InvalidDefinition',
          `two definitions of actor type '${given.type}': list older versions under 'previous'`,
        )
      this.#current.set(given.type, given)
      for (const one of [given, ...given.previous]) this.#addVersion(given.type, one)
    }
    this.types = definitions.map(({ type }) => type)
  }

  #addVersion(type: string, one: Behavior): void {
    if (one.type !== type)
      throw new SetupError(
        'InvalidDefinition',
        `'previous' of '${type}' lists a definition of another type, '${one.type}'`,
      )
    const name = `${type}@${one.version}`
    if (this.#versions.has(name))
      throw new SetupError(
        'InvalidDefinition',
        `two definitions of ${name}: give the newer one another version`,
      )
    this.#versions.set(name, one)
  }

  /** On first use, because the logic of a built-in type is made when it is read. */
  #bindRoot(type: string, version: string): Binding | undefined {
    const one = this.#versions.get(`${type}@${version}`)
    if (one?.type !== type) return undefined
    const binding = {
      behavior: one,
      logic: this.#guarded(one.logic),
      cancelEvent: one.cancelEvent,
      parser: one.parser,
    }
    this.#roots.set(type, (this.#roots.get(type) ?? new Map<string, Binding>()).set(version, binding))
    return binding
  }

  get all(): readonly Behavior[] {
    return [...this.#versions.values()]
  }

  /** The definition for new actors of a type. @throws UnknownTypeError */
  current(type: string): Behavior {
    const found = this.#current.get(type)
    if (found === undefined) throw new UnknownTypeError(type, this.types)
    return found
  }

  has(type: string): boolean {
    return this.#current.has(type)
  }

  hasVersion(type: string, version: string): boolean {
    return this.#versions.has(`${type}@${version}`)
  }

  /** The code that a stored actor runs. @throws UnavailableError when its version is not registered. */
  of(record: Pick<ActorRecord, 'address' | 'version' | 'child'>): Binding {
    return this.find(idOf(record.address).type, record.version, record.child?.srcs ?? [], record.address)
  }

  find(type: string, version: string, srcs: readonly string[], address: string): Binding {
    const binding = this.#roots.get(type)?.get(version) ?? this.#bindRoot(type, version)
    if (binding !== undefined && srcs.length === 0) return binding
    const name = `${type}@${version}`
    if (binding === undefined)
      throw new UnavailableError(
        `it is pinned to ${name}, which is not registered in this runtime; list it under 'previous' of '${type}'`,
        address,
        false,
      )
    const root = binding.behavior
    const path = `${name}/${srcs.join('/')}`
    const known = this.#children.get(path)
    if (known !== undefined) return known
    const { logic, cancelEvent, parser } = childSource(root, srcs, address)
    const found = { behavior: root, logic: this.#guarded(logic), cancelEvent, parser }
    this.#children.set(path, found)
    return found
  }

  #guarded(logic: ActorLogic): ActorLogic {
    return this.#isFrozen ? frozenLogic(logic) : logic
  }
}

function childSource(root: Behavior, srcs: readonly string[], address: string): ChildSource {
  let found: ChildSource = { kind: 'child', logic: root.logic }
  for (const src of srcs) {
    const source = found.logic.source(src)
    if (source?.kind !== 'child')
      throw new UnavailableError(
        `${root.type}@${root.version} has no child logic '${srcs.join("' / '")}'`,
        address,
        false,
      )
    found = source
  }
  return found
}
