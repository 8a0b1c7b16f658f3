/** Protects the service from a provider that hangs, keeps failing or gives invalid answers. */
import { TimeoutStrategy, timeout } from 'cockatiel'
import type { z } from 'zod'
import { issuesOf } from '../common/issues.ts'
import { CircuitBreaker } from './circuit-breaker.ts'

export type Call<Answer = unknown> = (request: object, signal?: AbortSignal) => Promise<Answer>

/**
 * The time limit of a call. It is below the 60 s of an attempt, so that the circuit breaker learns of a provider that
 * hangs.
 */
const inTime = timeout(20_000, { strategy: TimeoutStrategy.Aggressive, abortOnReturn: false })

export type Log = (line: string) => void

/**
 * Gives the calls of a provider a time limit, a check of their answers, and one shared circuit breaker. The returned
 * function builds one such call from its name and the schema of its answer.
 * @param callOf returns the provider's unprotected call with this name
 */
export function protect<Name extends string>(provider: string, log: Log, callOf: (name: Name) => Call) {
  const circuit = new CircuitBreaker(state => log(`The circuit of ${provider} is ${state}.`))
  return <Answer>(name: Name, answer: z.ZodType<Answer>): Call<Answer> => {
    const call = callOf(name)
    return (request, stop) =>
      circuit.run(async () => {
        const { data, error } = answer.safeParse(
          await inTime.execute(({ signal }) => call(request, signal), stop),
        )
        if (error) throw new Error(`the answer to ${name} is not valid: ${issuesOf(error)}`)
        return data
      })
  }
}
