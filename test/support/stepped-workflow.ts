/** A workflow without an engine, whose code and format a test may change between steps. Its body is replayed for every step. */
import { behavior } from '#actors/model/definition.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import type {
  ActorLogic,
  ActorSnapshot,
  ReplayProblem,
  Step,
  StepContext,
  Stimulus,
} from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { AnyDefinition } from '#runtime/index.ts'

const SELF = 'w/1'

export class SteppedWorkflow {
  definition: AnyDefinition
  format: number
  state: Uint8Array = new Uint8Array()
  #seq = 0

  constructor(definition: AnyDefinition, format = CURRENT_FORMAT, invocationsMax = 1_000) {
    this.definition = definition
    this.format = format
    this.#invocationsMax = invocationsMax
    this.#take(this.#logic.initial(undefined, this.#context))
  }

  readonly #invocationsMax: number

  get snapshot(): ActorSnapshot {
    return this.#logic.snapshot(this.#logic.decode(this.state))
  }

  /** What the code of another definition finds in the present state. */
  problemUnder(definition: AnyDefinition): ReplayProblem | undefined {
    const { logic } = definition[behavior]
    return logic.replayProblem!(logic.decode(this.state), SELF)
  }

  step(stimulus: Stimulus): Step<unknown> {
    return this.#take(this.#logic.step(this.#logic.decode(this.state), stimulus, this.#context))
  }

  finish(id: string, output?: unknown): Step<unknown> {
    return this.step({ type: 'done', id, output })
  }

  cancel(): Step<unknown> {
    return this.#take(this.#logic.cancel!(this.#logic.decode(this.state), this.#context))
  }

  send(type: string): Step<unknown> {
    return this.step({ type: 'event', event: { type } })
  }

  get #logic(): ActorLogic {
    return this.definition[behavior].logic
  }

  get #context(): StepContext {
    const seq = ++this.#seq
    const formats: StepContext['formats'] = {
      format: this.format,
      edition: () => (this.format >= PAST_FORMAT_OF.editions ? 2 : 1),
      adoptsChange: () => true,
      capacity: () => [this.#invocationsMax, 1_000, 1_000, 1_000],
    }
    return { self: SELF, parent: undefined, seq, at: seq * 1_000, seed: seq, formats }
  }

  #take(step: Step<unknown>): Step<unknown> {
    this.state = this.#logic.encode(step.state)
    return step
  }
}
