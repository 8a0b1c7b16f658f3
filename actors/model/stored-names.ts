/**
 * Maps the terms of the code and the manual to names that are stored or sent, and therefore cannot change.
 */

export const STORED_NAME = {
  /** Appears in subjects, file names and facts of a journal, and as a step of an erasure. */
  checkpoint: 'image',
  /** Appears in the name of their stream, in messages about an erasure, and as the subject of a finding. */
  checkpoints: 'images',
  /** The key in a cluster's buckets and in a member's directory. */
  clusterPause: 'cluster.pause',
  /** Ends the id of the result that reports a child's failed start. */
  failedStart: 'stillborn',
  /** The column of an actor that has attempts to dispatch or replies to wait for. */
  hasWork: 'owes',
  /** In the result of an agent's model call: why the output does not match its schema. */
  invalidOutput: 'misfit',
  /** In an agent's answer: how many such outputs it has had in a row. */
  invalidOutputs: 'misfits',
  /** A field of the request for a feed. */
  isCompact: 'isBare',
  /** In a member's reply about its shards: why it cannot store commits. */
  storageProblem: 'trouble',
  /** The verdict of a finding. */
  warning: 'poor',
} as const
