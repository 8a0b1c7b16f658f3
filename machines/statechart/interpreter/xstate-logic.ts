/**
 * An XState machine as ActorLogic: the reference executor. Each step calls XState's own `transition` in a reused scope.
 * Nothing is started, sent or awaited; the machine's actions are returned as effects.
 *
 * Invariants: no child's code runs in its parent's step; ids are derived from the entry's number; states are in document
 * order, so a restored actor behaves like the live one. `handled` is the result of XState's `can`, or true when an
 * eventless or raised transition followed, or when an unhandled error ended the machine. A forbidden event (`on: { X:
 * undefined }` or `{}`) is not handled; an event that a wildcard matches is.
 */

import type { FormatGate } from '../../../actors/model/formats.js'
import type {
  ActorLogic,
  ActorSnapshot,
  Source,
  Step,
  StepContext,
  Stimulus,
} from '../../../actors/model/logic.js'
import { closeWindow, openWindow } from '../../common/deterministic-window.js'
import { isReservedType } from '../../common/reserved-events.js'
import { normalizeConfiguration } from './configuration.js'
import { effectsOf } from './effects.js'
import { inertMachine } from './inert-machine.js'
import { SelfReference } from './references.js'
import { sourcesOf } from './sources.js'
import { type Release, resolveSpawnedChildren, spawnEpochs, unchanged } from './spawned-children.js'
import { stimulusEvent } from './stimulus-event.js'
import { canonicalSnapshot, decodeSnapshot, encodeSnapshot } from './stored-state.js'
import { StepSystem } from './system.js'
import type { AnyStateMachine, ListedAction, OpenSnapshot } from './types.js'

export class ReferenceLogic implements ActorLogic<OpenSnapshot> {
  readonly #machine: AnyStateMachine
  readonly #sources: ReadonlyMap<string, Source>
  readonly #system: StepSystem
  readonly #scope: Scope

  /** @throws SetupError `InvalidDefinition` for invoked or spawned logic without a durable form. */
  constructor(original: AnyStateMachine, logicOf: (machine: AnyStateMachine) => ActorLogic) {
    const { machine, logics } = inertMachine(original)
    this.#machine = machine
    this.#sources = sourcesOf(machine.id, logics, logicOf)
    this.#system = new StepSystem(machine.id)
    this.#scope = scopeOver(this.#system)
  }

  initial(input: unknown, context: StepContext): Step<OpenSnapshot> {
    const next = this.#compute(undefined, context, scope =>
      this.#machine.getInitialSnapshot(scope as never, input),
    )
    // XState catches errors of user code here.
    if (next.status === 'error') throw next.error
    return this.#toStep(undefined, next, context)
  }

  step(state: OpenSnapshot, stimulus: Stimulus, context: StepContext): Step<OpenSnapshot> {
    const ignored = stimulus.type === 'event' && isReservedType(stimulus.event.type)
    if (state.status !== 'active' || ignored) return { state, effects: [], handled: false }
    const event = stimulusEvent(stimulus)
    const next = this.#compute(state, context, scope =>
      this.#machine.transition(state as never, event, scope as never),
    )
    return this.#toStep(state, next, context)
  }

  status(state: OpenSnapshot): OpenSnapshot['status'] {
    return state.status
  }

  encode(state: OpenSnapshot): Uint8Array {
    return encodeSnapshot(state)
  }

  decode(bytes: Uint8Array): OpenSnapshot {
    return decodeSnapshot(this.#machine, bytes)
  }

  snapshot(state: OpenSnapshot): ActorSnapshot {
    return state
  }

  get sourceNames(): readonly string[] {
    return [...this.#sources.keys()]
  }

  source(src: string): Source | undefined {
    return this.#sources.get(src)
  }

  canonical(state: OpenSnapshot, formats?: FormatGate): unknown {
    return canonicalSnapshot(state, formats)
  }

  #compute(
    before: OpenSnapshot | undefined,
    context: StepContext,
    run: (scope: Scope) => unknown,
  ): OpenSnapshot {
    const self = new SelfReference(context, this.#system)
    this.#scope.self = self
    this.#system.begin(context, self, before)
    const window = openWindow(context, context.self)
    try {
      return run(this.#scope) as OpenSnapshot
    } finally {
      closeWindow(window)
      this.#system.end()
    }
  }

  /**
   * Converts XState's result to a stored state and the step's effects. The fresh snapshot is not shared yet, so it is
   * changed in place.
   */
  #toStep(before: OpenSnapshot | undefined, next: OpenSnapshot, context: StepContext): Step<OpenSnapshot> {
    const system = this.#system
    const { self } = context
    const isTask = (src: string) => (this.#sources.get(src)?.kind ?? 'child') !== 'child'
    const epochs = spawnEpochs(system.recorded, context, isTask)
    const handled = system.handled || (next !== before && next.status === 'error')
    let release: Release = unchanged
    if (next !== before) {
      if (next._nodes !== before?._nodes) normalizeConfiguration(next)
      release = resolveSpawnedChildren(system.recorded, before, next, self, epochs?.instanceOf)
    }
    const children = before?.children ?? {}
    const effects = effectsOf({
      machineId: this.#machine.id,
      self,
      system,
      before,
      children,
      epochs,
      isTask,
      release,
    })
    return { state: next, effects, handled, logs: system.logs }
  }
}

interface Scope {
  self: SelfReference | undefined
  readonly system: StepSystem
  [other: string]: unknown
}

function scopeOver(system: StepSystem): Scope {
  const nothing = () => {}
  return {
    self: undefined,
    id: '',
    sessionId: '',
    system,
    logger: nothing,
    defer: nothing,
    emit: nothing,
    stopChild: nothing,
    actionExecutor: (action: ListedAction) => {
      system.recorded.push({ kind: 'action', action })
    },
  }
}
