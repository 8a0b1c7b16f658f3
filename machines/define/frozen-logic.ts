/**
 * Wraps a machine's logic for tests and development: a step fails if user code changes its arguments in place, and the
 * error names the line. In production such changes are discarded instead (runtime/engine/step/actor-instance.ts), since
 * detecting them costs a walk over each state.
 */

import { freezeDeep } from '../../actors/codec/codec.js'
import type { Address } from '../../actors/model/address.js'
import type { ActorLogic, Step, StepContext, Stimulus } from '../../actors/model/logic.js'
import { machineOf, rememberMachine } from '../statechart/machine-of.js'

/** Messages of V8 for changes to frozen values, and of `freezeDeep` for others. */
const IN_PLACE =
  /read only property|is not extensible|Cannot (delete|redefine) property|^Cannot \w+ in place$/m
/** The file position in a line of a stack trace, if it is in a user's file. */
const FILE_LOCATION = /(?:file:\/\/)?([^\s(]+:\d+:\d+)\)?$/

/** Only for machines: stores, reducers and workflows store the values that they changed in place. */
export function frozenLogic(logic: ActorLogic): ActorLogic {
  const machine = machineOf(logic)
  if (machine === undefined) return logic
  const frozen = new FrozenLogic(logic)
  rememberMachine(frozen, machine)
  return frozen
}

class FrozenLogic implements ActorLogic {
  readonly #logic: ActorLogic
  /** Not frozen: users also get decoded states, and may change them. */
  readonly decode: ActorLogic['decode']
  readonly encode: ActorLogic['encode']
  readonly status: ActorLogic['status']
  readonly snapshot: ActorLogic['snapshot']
  readonly source: ActorLogic['source']
  readonly canonical: ActorLogic['canonical']
  readonly cancel?: ActorLogic['cancel'] & {}
  readonly isCancelled?: ActorLogic['isCancelled'] & {}
  readonly refusal?: ActorLogic['refusal'] & {}
  readonly items: ActorLogic['items']
  readonly reader: ActorLogic['reader']
  readonly calls: ActorLogic['calls']

  constructor(logic: ActorLogic) {
    this.#logic = logic
    this.decode = bytes => logic.decode(bytes)
    this.encode = state => logic.encode(state)
    this.status = state => logic.status(state)
    this.snapshot = state => logic.snapshot(state)
    this.source = src => logic.source(src)
    this.canonical = (state, formats) => logic.canonical(state, formats)
    this.items = logic.items
    this.reader = logic.reader
    this.calls = logic.calls
    if (logic.cancel !== undefined) this.cancel = (state, context) => logic.cancel!(state, context)
    if (logic.isCancelled !== undefined) this.isCancelled = state => logic.isCancelled!(state)
    if (logic.refusal !== undefined) this.refusal = logic.refusal.bind(logic)
  }

  get sourceNames(): ActorLogic['sourceNames'] {
    return this.#logic.sourceNames
  }

  initial(input: unknown, context: StepContext): Step<unknown> {
    return this.#watched(context.self, 'start', () => this.#logic.initial(freezeDeep(input), context))
  }

  step(state: unknown, stimulus: Stimulus, context: StepContext): Step<unknown> {
    const { self } = context
    const what = nameOf(stimulus)
    const before = this.#logic.encode(state)
    this.#freeze(state)
    const step = this.#watched(self, what, () => this.#logic.step(state, freezeDeep(stimulus), context))
    // Bytes cannot be frozen, so they are compared.
    if (Buffer.compare(before, this.#logic.encode(state)) !== 0)
      throw inPlace(self, what, '', 'a byte array in it was changed')
    return step
  }

  #freeze(state: unknown): void {
    const { context, output } = this.#logic.snapshot(state)
    freezeDeep(context)
    freezeDeep(output)
  }

  #watched(self: Address, what: string, run: () => Step<unknown>): Step<unknown> {
    try {
      const step = run()
      this.#freeze(step.state)
      return step
    } catch (error) {
      if (!(error instanceof Error) || !IN_PLACE.test(error.message)) throw error
      throw inPlace(self, what, locationIn(error), error.message, error)
    }
  }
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
  const line = lines.find(one => /^\s+at /.test(one) && FILE_LOCATION.test(one))
  return line === undefined ? '' : ` at ${FILE_LOCATION.exec(line)![1]}`
}
