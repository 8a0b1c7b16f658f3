/** An `Api` that passes every verb to one function, for APIs that forward or refuse requests. */
import { type Api, type VerbName, verbNames } from '../../../actors/contract/contract.js'

export type CommandOutcome = (name: VerbName, input: Readonly<Record<string, unknown>>) => unknown

export function answeredBy(answer: CommandOutcome): Api {
  const calls = verbNames.map(name => [name, (input = {}) => answer(name, input)])
  return Object.fromEntries(calls) as Api
}
