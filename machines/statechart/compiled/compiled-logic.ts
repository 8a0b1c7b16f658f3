/**
 * An XState machine as ActorLogic: the compiled executor. It follows plans that are computed once, where the reference
 * executor lets XState compute each step. No snapshot is cloned and no actor is created.
 *
 * Invariant: state, effects, errors, stored bytes and the arguments of user code are the same as those of the reference
 * executor (interpreter/xstate-logic.ts), so each can continue with states that the other stored.
 */

import type { ActorEvent } from '../../../actors/model/command.js'
import type { FormatGate } from '../../../actors/model/formats.js'
import type {
  ActorLogic,
  ActorSnapshot,
  Source,
  Step,
  StepContext,
  Stimulus,
} from '../../../actors/model/logic.js'
import { setOwn } from '../../../actors/util/objects.js'
import { VersionedMap } from '../../../actors/util/versioned-map.js'
import { closeWindow, openWindow } from '../../common/deterministic-window.js'
import { isReservedType } from '../../common/reserved-events.js'
import { effectsOf } from '../interpreter/effects.js'
import { inertMachine } from '../interpreter/inert-machine.js'
import { SelfReference } from '../interpreter/references.js'
import { sourcesOf } from '../interpreter/sources.js'
import {
  type Release,
  resolveSpawnedChildren,
  spawnEpochs,
  unchanged,
} from '../interpreter/spawned-children.js'
import { stimulusEvent } from '../interpreter/stimulus-event.js'
import {
  childrenObject,
  ManyChildren,
  manyChildrenOf,
  setManyChildren,
} from '../interpreter/stored-children.js'
import {
  canonicalSnapshot,
  encodeSnapshot,
  historyNodes,
  readStored,
  restoring,
  revive,
  splitSnapshot,
  storedNodes,
} from '../interpreter/stored-state.js'
import { StepSystem } from '../interpreter/system.js'
import type { AnyStateMachine, OpenSnapshot } from '../interpreter/types.js'
import { assignOp } from './child-actions.js'
import { CompiledMachine } from './compiled-machine.js'
import { configurationOf, MachineState } from './machine-state.js'
import { Macrostep } from './macrostep.js'
import { type Op, RunningStep } from './running-step.js'

const none: readonly never[] = []
const noChildren = {}

type Blank = Pick<OpenSnapshot, 'context' | 'children'> & Pick<MachineState, 'historyValue'>

export class CompiledLogic implements ActorLogic<MachineState> {
  readonly #compiled: CompiledMachine
  readonly #sources: ReadonlyMap<string, Source>
  readonly #system: StepSystem
  /** Makes an actor's initial context. */
  readonly #makeContext: Op | undefined
  readonly #isTask = (src: string): boolean => (this.#sources.get(src)?.kind ?? 'child') !== 'child'

  /** @throws SetupError `InvalidDefinition` for invoked or spawned logic without a durable form. */
  constructor(original: AnyStateMachine, logicOf: (machine: AnyStateMachine) => ActorLogic) {
    const { machine, logics } = inertMachine(original)
    this.#compiled = new CompiledMachine(machine)
    this.#sources = sourcesOf(machine.id, logics, logicOf)
    this.#system = new StepSystem(machine.id)
    this.#makeContext = contextOp(machine)
  }

  initial(input: unknown, context: StepContext): Step<MachineState> {
    const event = { type: 'xstate.init', input }
    const blank: Blank = { context: {}, children: {}, historyValue: {} }
    return this.#step(undefined, event, context, blank, this.#compiled.before, taken => {
      this.#makeContext?.(taken.step)
      taken.initialMacrostep()
    })
  }

  step(state: MachineState, stimulus: Stimulus, context: StepContext): Step<MachineState> {
    const ignored = stimulus.type === 'event' && isReservedType(stimulus.event.type)
    if (state.status !== 'active' || ignored) return { state, effects: none, handled: false }
    return this.#step(state, stimulusEvent(stimulus), context, state, configurationOf(state), macrostep)
  }

  status(state: MachineState): OpenSnapshot['status'] {
    return state.status
  }

  encode(state: MachineState): Uint8Array {
    return encodeSnapshot(state)
  }

  decode(bytes: Uint8Array): MachineState {
    const { value, context, rest } = readStored(bytes)
    const { machine } = this.#compiled
    const historyValue = restoring(machine, value, () => historyNodes(machine, rest.history))
    const configuration = this.#compiled.configurationAt(value, () =>
      restoring(machine, value, () => storedNodes(machine, value)),
    )
    const parts = {
      status: 'active',
      context,
      historyValue,
      output: undefined,
      error: undefined,
    } as const
    return revive(new MachineState(this.#compiled, configuration, parts, {}), context, rest)
  }

  snapshot(state: MachineState): ActorSnapshot {
    return state as ActorSnapshot
  }

  get sourceNames(): readonly string[] {
    return [...this.#sources.keys()]
  }

  source(src: string): Source | undefined {
    return this.#sources.get(src)
  }

  canonical(state: MachineState, formats?: FormatGate): unknown {
    return canonicalSnapshot(state, formats)
  }

  #step(
    before: MachineState | undefined,
    event: ActorEvent,
    context: StepContext,
    from: Blank,
    configuration: ReturnType<typeof configurationOf>,
    run: (taken: Macrostep) => void,
  ): Step<MachineState> {
    const system = this.#system
    const self = new SelfReference(context, system)
    const step = new RunningStep(event, self, system, from, configuration)
    const taken = new Macrostep(this.#compiled, step, configuration)
    system.begin(context, self, before)
    const window = openWindow(context, context.self)
    try {
      run(taken)
    } finally {
      closeWindow(window)
      system.end()
    }
    return this.#toStep(before, taken, context)
  }

  /** Converts the result of the step to a new state and its effects. */
  #toStep(before: MachineState | undefined, taken: Macrostep, context: StepContext): Step<MachineState> {
    const system = this.#system
    const { self } = context
    const epochs = spawnEpochs(system.recorded, context, this.#isTask)
    let state = before
    let release: Release = unchanged
    if (before === undefined || taken.changed) {
      const configuration = this.#compiled.configurations.normalized(taken.configuration)
      const { step } = taken
      state = new MachineState(this.#compiled, configuration, step, childrenToResolve(step))
      release = resolveSpawnedChildren(system.recorded, before, state, self, epochs?.instanceOf)
      if (state.status === 'active') completeChildren(state, before, step)
    }
    const next = state as MachineState
    const handled = system.handled || (next !== before && next.status === 'error')
    const encoded = next === before ? undefined : splitSnapshot(next)
    if (system.recorded.length === 0)
      return { state: next, effects: none, handled, isUntouched: !taken.isExposed, encoded }
    const children = before === undefined ? noChildren : (manyChildrenOf(before)?.byId ?? before.children)
    const machineId = this.#compiled.machine.id
    const effects = effectsOf({
      machineId,
      self,
      system,
      before,
      children,
      epochs,
      isTask: this.#isTask,
      release,
    })
    return { state: next, effects, handled, encoded, logs: system.logs }
  }
}

/** The children of a step as an object; of `ManyChildren`, only those that it has added. */
function childrenToResolve({ children, changedIds }: RunningStep): Record<string, unknown> {
  if (!(children instanceof VersionedMap)) return children
  const added = {}
  for (const id of changedIds ?? none) if (children.has(id)) setOwn(added, id, children.get(id))
  return added
}

/** Gives a new state, which has the result of `childrenToResolve`, all its children in the form that suits their number. */
function completeChildren(state: MachineState, before: MachineState | undefined, step: RunningStep): void {
  const { children, changedIds } = step
  let many: ManyChildren | undefined
  if (children instanceof VersionedMap) {
    let byId = children
    for (const id in state.children) byId = byId.with(id, state.children[id])
    const earlier = manyChildrenOf(before!)!
    many = changedIds === undefined ? earlier : earlier.changedTo(byId, changedIds)
    if (many === undefined) state.children = childrenObject(byId)
  } else if (children !== before?.children) many = ManyChildren.of(children)
  if (many !== undefined) setManyChildren(state, many)
}

function macrostep(taken: Macrostep): void {
  taken.macrostep()
}

/** XState makes an initial context in the same way as an `assign`. */
function contextOp(machine: AnyStateMachine): Op | undefined {
  const { context } = machine.config as { context?: unknown }
  if (typeof context !== 'function') return undefined
  return assignOp(machine, ({ spawn, event, self }) =>
    context({ spawn, input: (event as { input?: unknown }).input, self }),
  )
}
