/** The results of the verb `mentions`, which searches all stored data for texts. */

import type { Address } from '../model/address.ts'

/**
 * Where a text is stored. `state` is the actor's present state, with its timers, running calls and held events.
 * `waiting` is a command that the actor has not handled yet, and `sent` one that it has sent to another shard.
 * `inDoubt` is a call that is listed as in doubt.
 * `deleted` is data that can no longer be read, but has not been overwritten yet.
 */
export type MentionPlace =
  | 'state'
  | 'snapshot'
  | 'history'
  | 'published'
  | 'waiting'
  | 'sent'
  | 'deadLetter'
  | 'inDoubt'
  | 'commandId'
  | 'audit'
  | 'deleted'

/** A field that holds a searched text. */
export interface MentionHit {
  /** The text, as it was passed to the search. */
  readonly text: string
  /** The actor or child that stores the text, such as `order/o-1`. It is absent if the data belongs to no actor. */
  readonly address?: Address
  /** The kind of data, such as `state` for the present state, or `history`. */
  readonly place: MentionPlace
  /**
   * The path to the value, such as `context.buyer.email`, or `key` for the actor's key. `[]` stands for any item of a
   * list, and `*` for a name that may itself be data.
   */
  readonly field: string
  /** Whether the whole value is the text, in any letter case. Otherwise the text is a part of a longer value. */
  readonly isWhole: boolean
  /** Whether the whole value is the text, in the same letter case. */
  readonly isExact: boolean
}

export interface MentionPage {
  readonly hits: readonly MentionHit[]
  /** The number of records, entries and other rows that were read. */
  readonly rows: number
  /** What could not be read, and why. */
  readonly unread: readonly string[]
  /** What is missing because of a loss that an operator has accepted. */
  readonly acceptedLosses: readonly string[]
  /** Where the next page begins. The last page lacks it. */
  readonly next?: string
}
