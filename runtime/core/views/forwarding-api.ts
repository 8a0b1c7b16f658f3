/** An `Api` that passes every verb to one function, for APIs that forward or refuse requests. */
import { type Api, type VerbName, verbNames } from '#actors/contract/contract.ts'

type Forward = (name: VerbName, input: Readonly<Record<string, unknown>>) => unknown

export function forwardingApi(forward: Forward): Api {
  const calls = verbNames.map(name => [name, (input = {}) => forward(name, input)])
  return Object.fromEntries(calls) as Api
}

export function callByName(api: Api, name: VerbName, input: unknown): unknown {
  return (api[name] as (input: unknown) => unknown).call(api, input)
}
