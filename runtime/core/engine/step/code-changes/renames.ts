/**
 * Finds what the option `renamed` has renamed between an actor's build and the present one
 * (machines/define/renames.ts).
 */

import { addressOf, typeOf } from '#actors/model/address.ts'
import type { Outline } from '#actors/model/definition.ts'
import type { ListFilter } from '#actors/model/list.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import {
  type NamePair,
  outlinedCode,
  pairsIn,
  type Rename,
  type Renames,
  renameAcross,
  stateTree,
  UNCHANGED,
} from '#machines/index.ts'
import type { Bindings, VersionState } from '../bindings.ts'

type LastCode = Pick<ActorRecord, 'address' | 'version'> & { readonly generation?: string | undefined }
type Builds = NonNullable<VersionState['builds']>
type RenamedStates = NonNullable<ListFilter['renamedStates']>

const NONE: Renames = { states: UNCHANGED, fields: [], presentFields: [], fieldsBetween: [] }

/** @param srcs the path of source names to a child's logic; empty for a root */
export function renamesSince(actor: LastCode, srcs: readonly string[], bindings: Bindings): Renames {
  const { builds = [] } = bindings.stateOf(typeOf(actor.address), actor.version) ?? {}
  const path = srcs.join('/')
  const options = builds.flatMap(({ renamed }) => renamed?.[path] ?? [])
  if (options.length === 0) return NONE
  const own = builds.findLastIndex(({ generation }) => generation === actor.generation)
  const since = builds.slice(Math.max(0, own))
  const statePairs = options.flatMap(({ states }) => pairsIn(states))
  // A rollback that removes only this option adds no build to the history, so the definition itself is asked.
  const present = bindings.definitionOf(typeOf(actor.address), actor.version).renames?.()?.[path]
  return {
    states: stateRename(actor, srcs, since, statePairs, bindings),
    fields: options.flatMap(({ fields }) => pairsIn(fields)),
    presentFields: pairsIn(present?.fields),
    fieldsBetween: since.slice(1, -1).flatMap(({ fields }) => fields?.[path] ?? []),
  }
}

function stateRename(
  actor: LastCode,
  srcs: readonly string[],
  builds: Builds,
  pairs: readonly NamePair[],
  bindings: Bindings,
): Rename {
  if (pairs.length === 0 || builds.length < 2) return UNCHANGED
  const treeOf = (outline: Outline | undefined): Outline | undefined => {
    const machine = outlinedCode(outline, srcs)?.machine
    return machine && stateTree(machine.root)
  }
  const [first = {}, ...between] = builds
    .slice(0, -1)
    .map(({ generation }) => treeOf(bindings.outlineOf({ ...actor, generation })))
  const present = treeOf(bindings.definitionOf(typeOf(actor.address), actor.version).outline())
  return present === undefined
    ? UNCHANGED
    : renameAcross([first, ...between.flatMap(tree => tree ?? []), present], pairs)
}

const knownStates = new WeakMap<VersionState, RenamedStates[string]>()

/**
 * Returns the present path of each former state of a root, for a search. The index has an idle actor under its former
 * state until the backfill has reached that actor (maintenance/attribute-backfill.ts).
 */
export function renamedStatesOf(bindings: Bindings): RenamedStates | undefined {
  const found = bindings.defined.flatMap(({ type, version }) => {
    const state = bindings.stateOf(type, version)
    if (!state?.builds?.some(({ renamed }) => renamed?.['']?.states !== undefined)) return []
    const paths = knownStates.getOrInsertComputed(state, () =>
      formerStates(type, version, state.builds!, bindings),
    )
    return [[`${type}@${version}`, paths] as const]
  })
  return found.length === 0 ? undefined : Object.fromEntries(found)
}

function formerStates(
  type: string,
  version: string,
  builds: Builds,
  bindings: Bindings,
): Record<string, string> {
  const pathsIn = (outline: Outline | undefined): (readonly string[])[] => {
    const below = (tree: Outline): string[][] =>
      Object.entries(tree).flatMap(([name, part]) => [[name], ...below(part).map(path => [name, ...path])])
    const machine = outlinedCode(outline)?.machine
    return machine === undefined ? [] : below(stateTree(machine.root))
  }
  // The index does not say which build has written a row, so a name that is in use again stays as it is.
  const present = new Set(pathsIn(bindings.definitionOf(type, version).outline()).map(path => path.join('.')))
  const pairs = [...new Set(builds.map(({ generation }) => generation))].flatMap(generation => {
    const actor = { address: addressOf(type, 'any'), version, generation }
    const { states } = renamesSince(actor, [], bindings)
    return pathsIn(bindings.outlineOf(actor)).map(path => [path.join('.'), states(path).join('.')] as const)
  })
  return Object.fromEntries(pairs.filter(([former, now]) => !present.has(former) && former !== now))
}
