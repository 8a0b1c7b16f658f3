/** Runs an SCXML fixture: converts it, runs it under both executors, and compares its states with the expected ones. */
import { machineFromScxml } from '#test/support/scxml/convert.ts'
import type { Fixture } from '#test/support/scxml/fixtures.ts'
import { stateId } from '#test/support/scxml/names.ts'
import { NotConvertible } from '#test/support/scxml/not-convertible.ts'
import { ActorSystem } from './actor-system.ts'
import { executorsOf } from './side-by-side.ts'

/** How a fixture ended. `differs`: both executors agree with each other, but not with what SCXML expects. */
export type Outcome =
  | { readonly kind: 'passed' }
  | { readonly kind: 'differs'; readonly how: string }
  | { readonly kind: 'not convertible'; readonly construct: string }

/** @throws AssertionError where the executors differ. */
export function runFixture({ source, expectation }: Fixture): Outcome {
  try {
    const system = new ActorSystem(executorsOf(machineFromScxml(source)))
    const { initialConfiguration, events } = expectation
    if (events.length === 0) system.advance(60_000)
    const steps = [{ names: initialConfiguration, go: () => {} }].concat(
      events.map(({ after = 0, event, nextConfiguration }) => ({
        names: nextConfiguration,
        go: () => {
          system.advance(after)
          system.send(event.name)
        },
      })),
    )
    for (const [at, { names, go }] of steps.entries()) {
      go()
      const [expected, found] = [names.map(stateId).sort().join(), activeIn(system)]
      if (found !== expected)
        return { kind: 'differs', how: `step ${at}: expected ${expected}, found ${found}` }
    }
    return { kind: 'passed' }
  } catch (error) {
    if (error instanceof NotConvertible) return { kind: 'not convertible', construct: error.message }
    if ((error as Error).name === 'AssertionError') throw error
    return { kind: 'differs', how: (error as Error).message }
  }
}

function activeIn(system: ActorSystem): string {
  const atomic = system.root.snapshot._nodes.filter(({ type }) => type === 'atomic' || type === 'final')
  return atomic
    .map(({ id }) => id)
    .sort()
    .join()
}
