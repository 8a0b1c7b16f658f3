/** An `Api` that passes every verb to one function, for APIs that forward or refuse requests. */
import { type Api, type VerbName, verbNames } from '../../../actors/contract/contract.js'

export type Result = (name: VerbName, input: Readonly<Record<string, unknown>>) => unknown

export function answeredBy(answer: Result): Api {
  const calls = verbNames.map(name => [name, (input = {}) => answer(name, input)])
  return Object.fromEntries(calls) as Api
}
