/**
 * Wraps a machine's logic for tests and development: a step fails if user code changes its arguments in place, and the
 * error names the line. In production such changes are stored with the next state, or discarded if the step makes none
 * (runtime/core/engine/step/actor-instance.ts), since detecting them costs a walk over each state.
 */

import { freezeDeep } from '#actors/codec/codec.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorLogic, Step, Stimulus } from '#actors/model/logic.ts'
import { machineOf, wrapLogic } from '../statechart/machine-of.ts'

/** Messages of V8 for changes to frozen values, and of `freezeDeep` for others. */
const IN_PLACE =
  /read only property|is not extensible|Cannot (delete|redefine) property|^Cannot \w+ in place$/m
/** Captures `file:line:column` in a line of a stack trace. The line of a built-in such as `Array.push` has none. */
const FILE_LOCATION = /(?:file:\/\/)?([^\s(]+:\d+:\d+)\)?$/

/** Only for machines: stores, reducers and workflows store the values that they changed in place. */
export function frozenLogic(logic: ActorLogic): ActorLogic {
  if (machineOf(logic) === undefined) return logic
  const freeze = (state: unknown) => {
    const { context, output } = logic.snapshot(state)
    freezeDeep(context)
    freezeDeep(output)
  }
  const watched = (self: Address, what: string, run: () => Step<unknown>): Step<unknown> => {
    try {
      const step = run()
      freeze(step.state)
      return step
    } catch (error) {
      if (!(error instanceof Error) || !IN_PLACE.test(error.message)) throw error
      throw inPlace(self, what, locationIn(error), error.message, error)
    }
  }
  // Decoded states are not frozen: users also get them, and may change them.
  return wrapLogic(logic, {
    initial: (input, context) =>
      watched(context.self, 'start', () => logic.initial(freezeDeep(input), context)),
    step(state, stimulus, context) {
      const { self } = context
      const what = nameOf(stimulus)
      const before = logic.encode(state)
      freeze(state)
      const step = watched(self, what, () => logic.step(state, freezeDeep(stimulus), context))
      // Bytes cannot be frozen, so they are compared.
      if (Buffer.compare(before, logic.encode(state)) !== 0)
        throw inPlace(self, what, '', 'a byte array in it was changed')
      return step
    },
  })
}

function nameOf(stimulus: Stimulus): string {
  if (stimulus.type === 'event') return `'${stimulus.event.type}'`
  return stimulus.type === 'fatal' ? 'a fatal error' : `'${stimulus.type}' of '${stimulus.id}'`
}

function inPlace(self: Address, what: string, location: string, why: string, cause?: Error): Error {
  return new Error(
    `${self}, on ${what}, changes its context, event or input in place${location}: ${why}. Use assign with a changed copy`,
    { cause },
  )
}

/** Position of the code that made the change. For a guard, XState's error names the transition instead. */
function locationIn(error: Error): string {
  const thrown = error instanceof TypeError ? error : error.cause
  const lines = thrown instanceof Error ? (thrown.stack ?? '').split('\n') : []
  const line = lines.find(line => /^\s+at /.test(line) && FILE_LOCATION.test(line))
  return line === undefined ? '' : ` at ${FILE_LOCATION.exec(line)![1]}`
}
