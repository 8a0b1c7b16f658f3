/**
 * Follows the states and fields of a waiting actor to the names that the option `renamed` has given them.
 *
 * The history of a version keeps the option of each build. There a pair of names has no direction: a name that a build
 * lacks becomes the other name, if that build is the first to have it. So the old build rolls a rename back although it
 * has never had the option, and the option may be added after a deploy that has forgotten it.
 */

import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { Outline } from '#actors/model/definition.ts'
import type { ActorLogic, Renamed } from '#actors/model/logic.ts'
import { setOwn } from '#actors/util/objects.ts'
import type { AnyStateNode } from '../statechart/interpreter/types.ts'
import { type Rename, UNCHANGED } from '../statechart/migration/renamed-states.ts'
import { partOf } from './outline.ts'

type Path = readonly string[]

/** One item of the option `renamed`. */
export interface NamePair {
  readonly parent: Path
  readonly from: string
  readonly to: string
}

/** What has been renamed since the build with which an actor has last run. */
export interface Renames {
  readonly states: Rename
  readonly fields: readonly NamePair[]
  /** Those of `fields` that the present build declares. */
  readonly presentFields: readonly NamePair[]
  /** The fields of the builds between that build and the present one. */
  readonly fieldsBetween: readonly Outline[]
}

export function pairsIn(option: Renamed['states'] = {}): NamePair[] {
  return Object.entries(option).map(([oldPath, to]) => {
    const parent = oldPath.split('.')
    return { from: parent.pop()!, parent, to }
  })
}

/** Returns the option of a definition and those of its children, by the path of their names. Undefined without any. */
export function renamesIn(root: ActorLogic, own: Renamed | undefined): Record<string, Renamed> | undefined {
  const visit = (logic: ActorLogic, srcs: Path, above: readonly ActorLogic[]): [string, Renamed][] =>
    (above.includes(logic) ? [] : (logic.sourceNames ?? [])).flatMap(name => {
      const source = logic.source(name)
      if (source?.kind !== 'child') return []
      const below = visit(source.logic, [...srcs, name], [...above, logic])
      return source.renamed === undefined ? below : [[[...srcs, name].join('/'), source.renamed], ...below]
    })
  const found = visit(root, [], [])
  if (own !== undefined) found.push(['', own])
  return found.length === 0 ? undefined : Object.fromEntries(found)
}

const stateTrees = new WeakMap<AnyStateNode, Outline>()

/** The names of the states below a state, in the form of an outline of fields. */
export function stateTree(node: AnyStateNode): Outline {
  return stateTrees.getOrInsertComputed(node, () =>
    Object.fromEntries(Object.entries(node.states).map(([name, child]) => [name, stateTree(child)])),
  )
}

/**
 * Follows a path through successive builds. Going build by build tells a renamed state from a later one that has taken
 * its old name.
 * @param trees the names of each build, from the first to the last
 */
export function renameAcross(trees: readonly Outline[], pairs: readonly NamePair[]): Rename {
  if (pairs.length === 0) return UNCHANGED
  return path =>
    trees.slice(1).reduce((known, tree, index) => inNextBuild(known, trees[index]!, tree, pairs), path)
}

function inNextBuild(path: Path, before: Outline, after: Outline, pairs: readonly NamePair[]): Path {
  const renamed: string[] = []
  // For each part of the path so far, all names that it has had.
  const namesAbove: ReadonlySet<string>[] = []
  for (const [depth, name] of path.entries()) {
    const siblings = pairs.filter(
      ({ parent }) => parent.length === depth && parent.every((part, at) => namesAbove[at]!.has(part)),
    )
    const names = pairedNames(name, siblings)
    const exists = (other: string) => partOf(after, ...renamed, other) !== undefined
    const isNew = (other: string) =>
      exists(other) && partOf(before, ...path.slice(0, depth), other) === undefined
    const successors = exists(name) ? [] : [...names].filter(isNew)
    renamed.push(successors.length === 1 ? successors[0]! : name)
    namesAbove.push(names)
  }
  return renamed
}

/** Returns the name together with all that are linked to it by a chain of pairs. */
function pairedNames(name: string, pairs: readonly NamePair[]): Set<string> {
  const names = new Set([name])
  // The loop also visits the names that it adds.
  for (const known of names)
    for (const { from, to } of pairs) if (from === known || to === known) names.add(from).add(to)
  return names
}

/**
 * Returns a context, or an outline of its fields, with the names of the other build. Only the objects on the way to a
 * renamed field are copied.
 * @param trees the fields of each build, from the first to the last
 */
export function renamedFields<Value>(
  value: Value,
  trees: readonly Outline[],
  pairs: readonly NamePair[],
): Value {
  const rename = renameAcross(trees, pairs)
  const involved = new Set(pairs.flatMap(({ parent, from, to }) => [...parent, from, to]))
  const depthMax = Math.max(-1, ...pairs.map(({ parent }) => parent.length))
  const visit = (part: unknown, above: Path): unknown => {
    if (!isPlainObject(part) || above.length > depthMax) return part
    const copy = {}
    for (const [name, field] of Object.entries(part)) {
      const newName = involved.has(name) ? rename([...above, name]).at(-1)! : name
      // A field that already has the new name was left over by an earlier edit, so the renamed field replaces it.
      if (newName === name && Object.hasOwn(copy, name)) continue
      setOwn(copy, newName, involved.has(name) ? visit(field, [...above, name]) : field)
    }
    return copy
  }
  return visit(value, []) as Value
}

/**
 * Adds the new name of each field that a build declares as renamed. Its fields lack that name if its context function
 * throws on a stand-in or branches.
 */
export function withNewNames(fields: Outline, pairs: readonly NamePair[]): Outline {
  const withPath = (part: Outline | undefined, [name, ...below]: Path): Outline => {
    if (name === undefined) return part ?? ''
    const siblings = typeof part === 'object' ? part : {}
    return { ...siblings, [name]: withPath(partOf(siblings, name), below) }
  }
  return pairs.map(({ parent, from }) => newestPath([...parent, from], pairs)).reduce(withPath, fields)
}

/** Follows each part of a path to the end of its chain of pairs. */
function newestPath(path: Path, pairs: readonly NamePair[]): Path {
  const name = path.at(-1)
  if (name === undefined) return []
  const above = newestPath(path.slice(0, -1), pairs)
  const siblings = pairs.filter(
    ({ parent }) => parent.length === above.length && `${newestPath(parent, pairs)}` === `${above}`,
  )
  const isNewest = (other: string) => !siblings.some(({ from }) => from === other)
  return [...above, pairedNames(name, siblings).values().find(isNewest) ?? name]
}

/**
 * Adds the old name of each renamed field that a build has under neither name. After a rollback, that build may be one
 * that assigned the field without having it in its initial context.
 */
export function withOldNames(fields: Outline, pairs: readonly NamePair[]): Outline {
  const copy = structuredClone(fields)
  for (const { parent, from } of pairs) {
    const siblings = partOf(copy, ...parent)
    const names = pairedNames(
      from,
      pairs.filter(other => `${other.parent}` === `${parent}`),
    )
    if (typeof siblings === 'object' && !names.values().some(name => Object.hasOwn(siblings, name)))
      setOwn(siblings, from, '')
  }
  return copy
}
