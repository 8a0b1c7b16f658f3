/** What a feature tells the HTTP handler about its built-in type of actors, whose commands act on actors of other types. */

import type { Api } from '#actors/contract/contract.ts'
import type { Role } from '#actors/contract/schema.ts'
import type { Address } from '#actors/model/address.ts'

/** Fields that come from a request, and so may have any shape. */
type Fields = Readonly<Record<string, unknown>>

/** What a command to a built-in actor will do to other actors. */
export interface IndirectEffect {
  readonly verb: string
  readonly alsoVerbs?: readonly string[]
  readonly role: Role
  /** The types of the actors that the command reaches. If absent, it can reach actors of any type. */
  readonly types?: readonly unknown[]
}

export interface BuiltInType {
  /** Whether a caller is told that it may list these actors. */
  readonly isListed: boolean
  /** The type that this actor works on: empty if the actor does not exist, and `[undefined]` if the type is unknown. */
  subjectsOf(address: Address, api: Api): Promise<(string | undefined)[]>
  /** Returns what a command will do to other actors, or undefined if it may lead to any operation. */
  effectOf(
    command: { readonly address: Address; readonly input: Fields; readonly event: Fields | undefined },
    api: Api,
  ): Promise<IndirectEffect | undefined>
  /** Renames the fields of a request in place, before it is authorized. */
  useStoredNames?(request: Record<string, unknown>): void
  /** Whether such events are too frequent to record their callers. */
  isRoutine?(event: Fields): boolean
}

/** The `type` of each value that is given. */
export function typesIn(...values: unknown[]): unknown[] {
  return values.filter(value => value !== undefined).map(value => Object(value).type)
}
