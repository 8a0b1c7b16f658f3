/**
 * Wraps a workflow's logic for tests: finds writes of a step's function to the workflow's variables, which a replay would lose.
 * Once a function has run, each command is also applied to a replayed copy of the run, whose functions never run. Both must agree.
 */
import type { FormatGate } from '../../actors/model/formats.js'
import type { ActorLogic, Step, StepContext } from '../../actors/model/logic.js'
import { wrapLogic } from '../statechart/machine-of.js'
import { inputHash } from '../workflow/input-hash.js'
import { WorkflowMistake } from '../workflow/steps.js'

/** Shared by the successive states of one workflow. */
interface Run {
  /** The id of the last step whose function has run. */
  lastStep?: string
  copy?: { readonly of: unknown; readonly state: unknown } | undefined
}

type Apply = (state: unknown, context: StepContext) => Step<unknown>

export function findingLostWrites(logic: ActorLogic): ActorLogic {
  if (logic.inlineStep === undefined) return logic
  const runs = new WeakMap<object, Run>()
  const runOf = (state: unknown): Run => {
    if (!runs.has(state as object)) runs.set(state as object, {})
    return runs.get(state as object)!
  }
  const compared = (state: unknown, context: StepContext, apply: Apply): Step<unknown> => {
    const run = runOf(state)
    const live = apply(state, context)
    runs.set(live.state as object, run)
    if (run.lastStep === undefined || live.effects.some(({ type }) => type === 'upgrade')) return live
    let replayed: Step<unknown>
    try {
      const copy = run.copy?.of === state ? run.copy?.state : logic.decode(logic.encode(state))
      replayed = apply(copy, unrecorded(context))
    } catch (cause) {
      throw lostWrite(run.lastStep, { cause })
    }
    if (hashOf(logic, replayed) !== hashOf(logic, live)) throw lostWrite(run.lastStep)
    run.copy = { of: live.state, state: replayed.state }
    return live
  }
  return wrapLogic(logic, {
    step: (state, stimulus, context) =>
      compared(state, context, (from, own) => logic.step(from, stimulus, own)),
    cancel: (state, context, reason) =>
      compared(state, context, (from, own) => logic.cancel!(from, own, reason)),
    inlineStep(state, self, call) {
      runOf(state).lastStep = call.id
      return logic.inlineStep!(state, self, call)
    },
  })
}

/** A context that gives the answers of a live step, but adds nothing to its entry. */
function unrecorded({ formats: gate, upgrader: _, ...context }: StepContext): StepContext {
  if (gate === undefined) return context
  const formats: FormatGate = {
    mayUse: format => gate.mayUse(format),
    edition: () => gate.edition?.() ?? 1,
    capacity: () => gate.capacity?.(),
    adoptsChange: () => true,
  }
  return { ...context, formats }
}

function hashOf(logic: ActorLogic, { state, effects }: Step<unknown>): number {
  const { status, value, context, output } = logic.snapshot(state)
  return inputHash([effects, status, value, context, output])
}

function lostWrite(id: string, options?: ErrorOptions): WorkflowMistake {
  return new WorkflowMistake(
    `a replay of this workflow differs from its run: the function of '${id}' or of an earlier step may have changed a variable or the context. ` +
      'A replay does not run that function, so return the value, and assign it outside: value = yield* step(…)',
    options,
  )
}
