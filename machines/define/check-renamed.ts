/** Checks the option `renamed` against the definition, and keeps the ids of the children that renamed states invoke. */

import { type AnyStateMachine, createMachine } from 'xstate'
import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { Outline } from '#actors/model/definition.ts'
import type { ActorLogic, Renamed } from '#actors/model/logic.ts'
import { nearMiss } from '#actors/util/similar-names.ts'
import type { AnyStateNode } from '../statechart/interpreter/types.ts'
import { contextFields, shownBy } from './context-fields.ts'
import { partOf } from './outline.ts'
import { Problems } from './problems.ts'
import { type NamePair, pairsIn, renameAcross, stateTree } from './renames.ts'

/**
 * @param machine undefined for a store
 * @throws SetupError `InvalidDefinition`
 */
export function checkRenamed(
  type: string,
  renamed: unknown,
  logic: ActorLogic,
  machine?: AnyStateMachine,
): void {
  const problems = new Problems(`definition '${type}'`)
  const kinds = machine === undefined ? ['fields'] : ['states', 'fields']
  if (!isPlainObject(renamed))
    problems.add('renamed', "expected an object such as { fields: { old: 'new' } }")
  for (const [kind, option = {}] of Object.entries(isPlainObject(renamed) ? renamed : {})) {
    const location = `renamed.${kind}`
    if (!kinds.includes(kind)) problems.add(location, `expected only ${kinds.join(' or ')}`)
    else if (!isPlainObject(option) || !Object.values(option).every(isName))
      problems.add(
        location,
        "expected the new name of the last part of each old path, as in { 'open.review': 'check' }. To move something to another parent, use a new version with 'migrate'",
      )
    else {
      const tree = kind === 'states' ? stateTree(machine!.root) : fieldTree(logic)
      const pairs = pairsIn(option as Renamed['states'])
      for (const problem of tree === undefined ? [] : pathProblems(pairs, tree, kind))
        problems.add(location, problem)
    }
  }
  problems.assertNone()
}

function isName(name: unknown): boolean {
  return typeof name === 'string' && name !== '' && !name.includes('.')
}

/** The fields of the initial context. Undefined if only a real input would show them all. */
function fieldTree(logic: ActorLogic): Outline | undefined {
  const fields = contextFields(logic)
  return shownBy(fields, '') === 'all' ? fields?.[''] : undefined
}

function pathProblems(pairs: readonly NamePair[], tree: Outline, kind: string): string[] {
  const presentPath = renameAcross([{}, tree], pairs)
  const owner = kind === 'states' ? 'the machine has no state' : 'the initial context has no field'
  const taken = new Set<string>()
  return pairs.flatMap(({ parent, from, to }) => {
    const above = presentPath(parent)
    const [oldName, newName] = [from, to].map(name => [...above, name].join('.')) as [string, string]
    if (partOf(tree, ...above, from) !== undefined)
      return `'${oldName}' still exists, so it has not been renamed`
    if (partOf(tree, ...presentPath([...parent, to])) === undefined) {
      const siblings = partOf(tree, ...above)
      const meant = nearMiss(to, typeof siblings === 'object' ? Object.keys(siblings) : [])
      return `${owner} '${newName}'${meant === undefined ? '' : `; did you mean '${meant}'?`}`
    }
    if (taken.has(newName))
      return `two names become '${newName}'. To merge them, use a new version with 'migrate'`
    taken.add(newName)
    return []
  })
}

/**
 * XState names an `invoke` without an id after the path of its state. An invoked child has that name in its address,
 * which cannot change. Such an `invoke` therefore gets the id that it had under the first name of its state.
 * @returns the same machine if no state needs that
 */
export function withFormerIds(
  machine: AnyStateMachine,
  renamed: Renamed,
  logic: ActorLogic,
): AnyStateMachine {
  const pairs = pairsIn(renamed.states)
  const presentPath = renameAcross([{}, stateTree(machine.root)], pairs)
  const firstName = (name: string, above: readonly string[]): string => {
    const pair = pairs.find(({ parent, to }) => to === name && `${presentPath(parent)}` === `${above}`)
    return pair === undefined ? name : firstName(pair.from, above)
  }
  let isChanged = false
  const configOf = (node: AnyStateNode, firstPath: readonly string[]): object => {
    const formerId = node.config.id ?? [machine.id, ...firstPath].join('.')
    const invoke = [node.config.invoke ?? []].flat().map((given, index) => {
      const isChild = logic.source(String(node.invoke[index]!.src))?.kind === 'child'
      if (!isChild || given.id !== undefined || formerId === node.id) return given
      isChanged = true
      return { ...given, id: `${index}.${formerId}` }
    })
    const states = Object.entries(node.states).map(([name, child]) => [
      name,
      configOf(child, [...firstPath, firstName(name, node.path)]),
    ])
    return {
      ...node.config,
      ...(invoke.length > 0 && { invoke: Array.isArray(node.config.invoke) ? invoke : invoke[0] }),
      ...(states.length > 0 && { states: Object.fromEntries(states) }),
    }
  }
  const config = configOf(machine.root, [])
  return isChanged ? createMachine(config as never, machine.implementations as never) : machine
}
