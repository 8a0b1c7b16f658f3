/**
 * What a batch is stepped on, and where.
 */

import type { Address } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { KeptLetter } from '../../../actors/journal.js'
import type { Limits } from '../../../actors/limits.js'
import type { ActorRecord } from '../../../actors/record.js'
import type { BatchObserver } from '../../observe/observer.js'
import type { LostAttempts } from '../recovery/lost-attempts.js'
import type { ActorInstance } from '../step/actor-instance.js'
import type { Bindings } from '../step/bindings.js'
import type { UnbornPoison } from './unborn-poison.js'

/** Where a batch finds the actors it does not hold itself. */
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
  /** What commands that bring no time of their own are stamped with, unless their actor is ahead of it. */
  readonly stamp: number
  /** What earlier commits left to be stepped. */
  readonly pending: readonly Command[]
  /** A dead letter as committed; undefined when it is settled. */
  letter(id: string): KeptLetter | undefined
  /** The committed record of an actor that `cache` cannot load. */
  record?(address: Address): ActorRecord | undefined
  /** Whether an actor lives in this shard. Absent: all do. */
  readonly isHere?: ((address: Address) => boolean) | undefined
  /** What an actor has to count before it takes the command. Absent: none has. */
  readonly lostAttempts?: Pick<LostAttempts, 'isOver' | 'before'>
  /** What was given up of those who were never born. Absent: nothing was. */
  readonly unborn?: Pick<UnbornPoison, 'refusal'>
  readonly observer?: BatchObserver | undefined
}
