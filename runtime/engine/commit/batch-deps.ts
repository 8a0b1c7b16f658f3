/** The state and services that a batch is stepped with. */

import type { Address } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { KeptLetter } from '../../../actors/journal.js'
import type { Limits } from '../../../actors/limits.js'
import type { ActorRecord } from '../../../actors/record.js'
import type { BatchObserver } from '../../observe/observer.js'
import type { LostAttempts } from '../recovery/lost-attempts.js'
import type { ActorInstance } from '../step/actor-instance.js'
import type { Bindings } from '../step/bindings.js'
import type { PoisonLetters } from './poison-letters.js'

/** Looks up the actors that the batch has not changed. */
export interface ActorInstances {
  get(address: Address, now: number): ActorInstance | undefined
}

export interface BatchDeps {
  readonly cache: ActorInstances
  readonly bindings: Bindings
  readonly limits: Limits
  /** The newest format that may be written. */
  readonly format: number
  /** Position of the last entry committed. */
  readonly position: number
  readonly now: number
  /** The time for commands that carry none, unless their actor's time is later. */
  readonly stamp: number
  /** Commands left pending by earlier commits. */
  readonly pending: readonly Command[]
  /** A committed dead letter; undefined once it is redriven or dropped. */
  letter(id: string): KeptLetter | undefined
  /** The committed record of an actor that `cache` cannot load. */
  record?(address: Address): ActorRecord | undefined
  /** Whether an actor belongs to this shard. Default: all do. */
  readonly isHere?: ((address: Address) => boolean) | undefined
  /** Lost attempts, which an actor must count before its next command. Default: none. */
  readonly lostAttempts?: Pick<LostAttempts, 'isOver' | 'before'>
  /** Poison commands whose actors were never created. Default: none. */
  readonly poisonLetters?: Pick<PoisonLetters, 'refusal'>
  readonly observer?: BatchObserver | undefined
}
