/**
 * What an actor stores if a stand-in cannot show the fields of its initial context
 * (runtime/core/engine/step/code-changes/own-fields.ts).
 */

/** The structure of a definition as a tree of names and texts, in which two versions can be compared. */
export type Outline = string | { readonly [name: string]: Outline }

/** What an actor's first step was given. */
export interface KeptStart {
  readonly input: unknown
  readonly at: number
  readonly seed: number
  readonly entropy?: string
  /**
   * Set if the input may have been meant for another version, as after `migrate`. Such an input shows which fields
   * there are, but gives them no values.
   */
  readonly isForeign?: true
}

export interface OwnFields {
  /** The fields that the context function has made of this actor's input, when it started or at the last edit. */
  readonly fields: Outline
  /** Whether that input may have been meant for another version. */
  readonly isForeign?: true
  /** The actor's start, if the option `keep` may remove its first entry. It has no `entropy`, which is a secret. */
  readonly start?: KeptStart
}
