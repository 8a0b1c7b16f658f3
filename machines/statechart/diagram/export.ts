/**
 * Exports a definition's machine as a Mermaid `stateDiagram-v2`, or as code that Stately Studio imports.
 *
 * In Mermaid, a transition is labeled `EVENT [guard] / actions`. Transitions without a target, invocations, entry and exit
 * actions are written in the state's box; if the state has children, in a note, because Mermaid draws no text in such a box.
 * All states are declared before any transition, because Mermaid puts a state where it is first named.
 */

import type { AnyStateMachine } from 'xstate'
import { SetupError } from '#actors/errors/errors.ts'
import { behavior, type Definition } from '#actors/model/definition.ts'
import { machineOf } from '../machine-of.ts'
import { configView } from './config-view.ts'
import { type GraphState, type GraphTransition, graphView } from './graph-view.ts'

/** @throws SetupError `InvalidDefinition` for a store, which has no states. */
export function toMermaid(definition: Definition): string {
  return `${new Diagram(graphView(machineToExport(definition))).lines().join('\n')}\n`
}

class Diagram {
  readonly #root: GraphState
  readonly #names = new Map<string, string>()

  constructor(root: GraphState) {
    this.#root = root
    const taken = new Set<string>()
    for (const state of statesIn(root)) {
      const plain = state.id.replace(/[^A-Za-z0-9_]+/g, '_')
      let name = plain
      for (let copy = 2; taken.has(name); copy++) name = `${plain}_${copy}`
      taken.add(name)
      this.#names.set(state.id, name)
    }
  }

  lines(): string[] {
    const states = statesIn(this.#root)
    return [
      'stateDiagram-v2',
      ...indented(this.#declare(this.#root)),
      ...indented(states.flatMap(state => this.#annotations(state))),
      ...indented(
        states.flatMap(state => state.transitions.flatMap(transition => this.#arrows(state, transition))),
      ),
    ]
  }

  #name(id: string): string {
    return this.#names.get(id)!
  }

  /** The declaration of a state and its descendants. */
  #declare(state: GraphState): string[] {
    const name = this.#name(state.id)
    const title = state.type === 'history' ? (state.isDeepHistory ? 'H*' : 'H') : state.key
    const head = `state "${escaped(title)}" as ${name}`
    if (state.children.length === 0) return [head]
    const regions = state.children.map(child => this.#declare(child))
    const inside =
      state.type === 'parallel'
        ? regions.flatMap((region, index) => (index === 0 ? region : ['--', ...region]))
        : [
            ...(state.initial === undefined ? [] : [`[*] --> ${this.#name(state.initial)}`]),
            ...regions.flat(),
            ...state.children
              .filter(child => child.type === 'final')
              .map(child => `${this.#name(child.id)} --> [*]`),
          ]
    return [`${head} {`, ...indented(inside), '}']
  }

  /** What a state does without being left. */
  #annotations(state: GraphState): string[] {
    const annotations = [
      ...state.entry.map(action => `entry / ${action}`),
      ...state.invokes.map(src => `invoke ${src}`),
      ...state.transitions.filter(transition => transition.targets.length === 0).map(labelOf),
      ...state.exit.map(action => `exit / ${action}`),
    ].map(escaped)
    if (annotations.length === 0) return []
    const name = this.#name(state.id)
    if (state.children.length === 0) return annotations.map(annotation => `${name} : ${annotation}`)
    return [`note right of ${name}`, ...indented(annotations), 'end note']
  }

  #arrows(state: GraphState, transition: GraphTransition): string[] {
    const label = escaped(labelOf(transition))
    return transition.targets.map(
      target => `${this.#name(state.id)} --> ${this.#name(target)}${label === '' ? '' : ` : ${label}`}`,
    )
  }
}

function statesIn(state: GraphState): GraphState[] {
  return [state, ...state.children.flatMap(statesIn)]
}

function labelOf({ trigger, guard, actions }: GraphTransition): string {
  const when = [trigger, guard === undefined ? '' : `[${guard}]`].filter(part => part !== '').join(' ')
  return actions.length === 0 ? when : `${when} / ${actions.join(', ')}`.trim()
}

/** Escapes characters that have a meaning in Mermaid; its entities are `#` and a character code. */
function escaped(text: string): string {
  return text
    .replace(/[^\p{L}\p{N} _.,()[\]/*+=!|&'?-]/gu, char => `#${char.codePointAt(0)};`)
    .replace(/--+/g, dashes => '#45;'.repeat(dashes.length))
}

function indented(lines: readonly string[]): string[] {
  return lines.map(line => `  ${line}`)
}

/**
 * One `createMachine` call with plain JSON, for *Import from code* in Stately Studio. Actions, guards, delays and actors are only named.
 * @throws SetupError `InvalidDefinition` for a store, which has no states.
 */
export function toStately(definition: Definition): string {
  const config = JSON.stringify(configView(machineToExport(definition)), null, 2)
  return [
    "import { createMachine } from 'xstate'",
    '',
    `export const ${identifier(definition.type)}Machine = createMachine(${config})`,
    '',
  ].join('\n')
}

/** The type as an identifier. */
function identifier(type: string): string {
  const words = type.split(/[^A-Za-z0-9]+/).filter(word => word !== '')
  const joined = words
    .map((word, index) => (index === 0 ? word : word[0]!.toUpperCase() + word.slice(1)))
    .join('')
  return /^[A-Za-z]/.test(joined) ? joined : `the${joined}`
}

/** @throws SetupError `InvalidDefinition` for a store, which has no states. */
function machineToExport(definition: Definition): AnyStateMachine {
  const machine = machineOf(definition[behavior].logic)
  if (machine !== undefined) return machine
  throw new SetupError(
    'InvalidDefinition',
    `'${definition.type}' cannot be exported: expected a machine, found a store, which has no states`,
    { type: definition.type },
  )
}
