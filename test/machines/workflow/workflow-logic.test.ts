import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { ActorLogic, Effect, Step, Stimulus } from '#actors/model/logic.ts'
import type { StepRequest } from '#machines/workflow/types.ts'
import type { WorkflowState } from '#machines/workflow/workflow-data.ts'
import { WorkflowActorLogic } from '#machines/workflow/workflow-logic.ts'
import { runs } from '#test/support/effort.ts'

/** A workflow body as data: steps that run in sequence or concurrently. */
type Part =
  | { kind: 'call' | 'child' | 'sleep' | 'receive' | 'look' | 'fail' | 'emit' }
  | { kind: 'all' | 'allSettled' | 'race' | 'tried'; parts: Part[]; concurrency: number }

const { part } = fc.letrec<{ part: Part }>(tie => ({
  part: fc.oneof(
    { depthSize: 'small' },
    fc.record({ kind: fc.constantFrom('call', 'child', 'sleep', 'receive', 'look', 'fail', 'emit') }),
    fc.record({
      kind: fc.constantFrom('all', 'allSettled', 'race', 'tried'),
      parts: fc.array(tie('part'), { minLength: 1, maxLength: 4 }),
      concurrency: fc.integer({ min: 1, max: 4 }),
    }),
  ) as fc.Arbitrary<Part>,
}))

type Work = Generator<StepRequest, unknown, unknown>

interface Steps {
  context: { log: unknown[] }
  work(input: unknown): Work
  child(input: unknown): Work
  sleep(ms: number): Work
  receive(types: string | string[], options: { timeoutMs: number }): Work
  emit(event: object): void
  race(steps: object): Work
  all(steps: Work[], options: object): Work
  allSettled(steps: Work[], options: object): Work
}

function* done(parts: readonly Part[], steps: Steps): Work {
  const results: unknown[] = []
  for (const one of parts) results.push(yield* doneOnce(one, steps))
  return results
}

function* doneOnce(one: Part, steps: Steps): Work {
  const { context, work, child, sleep, receive, emit } = steps
  context.log.push(one.kind, Math.random())
  if (one.kind === 'call') return yield* work(context.log.length)
  if (one.kind === 'child') return yield* child(1)
  if (one.kind === 'sleep') return yield* sleep(10)
  if (one.kind === 'receive') return yield* receive(['A', 'B'], { timeoutMs: 5 })
  if (one.kind === 'look') return yield* receive('A', { timeoutMs: 0 })
  if (one.kind === 'emit') return emit({ type: 'SAID', at: Date.now() })
  if (one.kind === 'fail') throw new Error(`failed ${context.log.length}`)
  const { parts, concurrency, kind } = one as Extract<Part, { parts: Part[] }>
  const branches = parts.map(inner => done([inner], steps))
  try {
    if (kind === 'race')
      return yield* steps.race(Object.fromEntries(branches.map((each, at) => [`b${at}`, each])))
    if (kind !== 'tried')
      return yield* kind === 'all'
        ? steps.all(branches, { concurrency })
        : steps.allSettled(branches, { concurrency })
    return yield* steps.all(branches, { concurrency })
  } catch (error) {
    if (kind !== 'tried') throw error
    return (error as Error).message
  } finally {
    if (kind === 'tried') yield* work('at last')
  }
}

/** Tracks started and unfinished timers and invocations, as the engine does. */
class Running {
  readonly #open: { id: string; is: 'timer' | 'work' }[] = []

  note(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.type === 'timer') this.#open.push({ id: effect.id, is: 'timer' })
      if (effect.type === 'invoke' || effect.type === 'spawn') this.#open.push({ id: effect.id, is: 'work' })
      if (effect.type === 'stop' || effect.type === 'cancel') {
        const is = effect.type === 'stop' ? 'work' : 'timer'
        const at = this.#open.findIndex(one => one.id === effect.id && one.is === is)
        assert.notEqual(at, -1, `${effect.type} of ${effect.id}, which does not run`)
        this.#open.splice(at, 1)
      }
    }
  }

  get size(): number {
    return this.#open.length
  }

  /** The stimulus that `choice` selects: an event, or the outcome of a running timer or invocation. */
  next(choice: number): Stimulus {
    const [one] = choice % 4 === 0 ? [] : this.#open.splice(choice % Math.max(1, this.#open.length), 1)
    if (one === undefined) return { type: 'event', event: { type: choice % 3 === 0 ? 'A' : 'B', choice } }
    if (one.is === 'timer') return { type: 'timer', id: one.id, event: { type: one.id } }
    if (choice % 5 !== 0) return { type: 'done', id: one.id, output: choice }
    return { type: 'error', id: one.id, error: { name: 'Error', message: `${choice}` } }
  }
}

test('a body that is replayed for each step behaves like one that stays in memory', async () => {
  const context = (seq: number) => ({ self: 'w/1', parent: undefined, seq, at: seq * 7, seed: seq * 31 })
  const source = { kind: 'activity', policy: {} } as never
  await fc.assert(
    fc.property(
      fc.array(part, { maxLength: 6 }),
      fc.array(fc.nat({ max: 999 }), { maxLength: 40 }),
      (parts, choices) => {
        const make = () =>
          new WorkflowActorLogic({
            run: function* (steps) {
              return yield* done(parts, steps as Steps)
            },
            sources: new Map([
              ['work', source],
              ['child', { kind: 'child', logic: {} as ActorLogic }],
            ]),
            context: { log: [] },
          })
        const [warm, cold] = [make(), make()]
        const running = new Running()
        let seq = 1
        let state = warm.initial('in', context(seq))
        let again = cold.initial('in', context(seq))
        const agree = (one: Step<WorkflowState>, other: Step<WorkflowState>) => {
          assert.deepEqual(other.effects, one.effects)
          assert.deepEqual(Buffer.from(cold.encode(other.state)), Buffer.from(warm.encode(one.state)))
        }
        agree(state, again)
        for (const choice of choices) {
          running.note(state.effects)
          if (warm.status(state.state) !== 'active') break
          assert.ok(
            running.size > 0 || state.state.data.receives.length > 0,
            'it waits for something that runs',
          )
          const stimulus = running.next(choice)
          seq++
          state = warm.step(state.state, stimulus, context(seq))
          again = cold.step(cold.decode(cold.encode(again.state)), stimulus, context(seq))
          agree(state, again)
        }
      },
    ),
    { numRuns: runs(3000) },
  )
})
