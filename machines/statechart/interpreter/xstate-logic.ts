/**
 * An XState machine as ActorLogic: the reference executor. Each step calls XState's own `transition` in a reused scope.
 * Nothing is started, sent or awaited; the machine's actions are returned as effects.
 *
 * Invariants: no child's code runs in its parent's step; ids are derived from the entry's number; states are in document
 * order, so a restored actor behaves like the live one. `handled` is the result of XState's `can`, or true when an
 * eventless or raised transition followed, or when an unhandled error ended the machine. A forbidden event (`on: { X:
 * undefined }` or `{}`) is not handled; an event that a wildcard matches is.
 */

import type { ActorEvent } from '#actors/model/command.ts'
import type { Step, StepContext } from '#actors/model/logic.ts'
import { closeWindow, openWindow } from '../../common/deterministic-window.ts'
import { normalizeConfiguration } from './configuration.ts'
import { useComputedDelays } from './delays.ts'
import { Executor } from './executor.ts'
import { decodeSnapshot } from './stored-state.ts'
import type { SelfReference, StepSystem } from './system.ts'
import type { ListedAction, OpenSnapshot } from './types.ts'

export class ReferenceLogic extends Executor<OpenSnapshot> {
  readonly #scope = scopeOver(this.system)

  constructor(...given: ConstructorParameters<typeof Executor>) {
    super(...given)
    useComputedDelays(this.machine)
  }

  protected enter(input: unknown, context: StepContext): Step<OpenSnapshot> {
    const next = this.#compute(undefined, context, scope => this.machine.getInitialSnapshot(scope, input))
    // XState catches errors of user code here.
    if (next.status === 'error') throw next.error
    normalizeConfiguration(next)
    return this.stepTo(next, undefined, context)
  }

  protected transition(state: OpenSnapshot, event: ActorEvent, context: StepContext): Step<OpenSnapshot> {
    const next = this.#compute(state, context, scope => this.machine.transition(state as never, event, scope))
    // XState keeps the same array if neither the active states nor their history have changed. That array is in
    // document order already.
    if (next._nodes !== state._nodes) normalizeConfiguration(next)
    return this.stepTo(next, state, context)
  }

  decode(bytes: Uint8Array): OpenSnapshot {
    return decodeSnapshot(this.machine, bytes)
  }

  #compute(
    before: OpenSnapshot | undefined,
    context: StepContext,
    run: (scope: never) => unknown,
  ): OpenSnapshot {
    this.#scope.self = this.system.begin(context, before)
    // Within the window, `Date` and random values come from the step's context. `closeWindow` gets all that the step
    // has computed, so that buffers in it keep their random bytes.
    const window = openWindow(context, context.self)
    let next: OpenSnapshot | undefined
    try {
      next = run(this.#scope as never) as OpenSnapshot
      return next
    } finally {
      closeWindow(window, [next?.context, next?.output, next?.error, this.system.recorded])
      this.system.end()
    }
  }
}

interface Scope {
  self: SelfReference | undefined
  readonly system: StepSystem
  [other: string]: unknown
}

/** Makes the scope that XState expects from a running actor. It records each action, and runs none. */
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
      system.recorded.push(action)
    },
  }
}
