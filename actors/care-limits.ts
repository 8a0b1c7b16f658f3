/** Limits for verifying actors in production, for quarantined actors, dead letters, and commands that may have killed a process; part of `Limits`. */

export interface CareLimits {
  /** Verification in production: the pause between two actors, its share of all time in percent, and entries of one actor. */
  readonly verifyEveryMs: number
  readonly verifyPercentMax: number
  readonly verifyEntriesMax: number
  /** Longest pause between two actors, however long the last one took, since the process may have been suspended meanwhile. */
  readonly verifyRestMsMax: number
  /** Differing actors that are remembered, so that each is reported once. */
  readonly verifyToldMax: number
  /** Commands kept for one quarantined actor, not counting results of its own work; further ones become dead letters. */
  readonly heldCommandsMax: number
  /** After a kill, up to that many commands are stepped in a commit each. With more at once, finding the one that kills takes one more death. */
  readonly soloCommandsMax: number
  /**
   * After three deaths, activities that ran at each are started in up to that many groups, one after the other. The next group starts after
   * `suspectAloneMs`, which doubles with every attempt after the fourth, up to `suspectAloneMsMax`.
   */
  readonly suspectGroupsMax: number
  readonly suspectAloneMs: number
  readonly suspectAloneMsMax: number
  /** Dead letters that a shard searches for commands it gave up whose actors never existed. If there are more, it searches only after a kill. */
  readonly lettersReadMax: number
  /** Dead letters of a shard: their number, encoded bytes and age. Beyond that the oldest are dropped. */
  readonly deadLettersMax: number
  readonly deadLetterBytesMax: number
  readonly deadLetterAgeMsMax: number
}

export const careLimits: CareLimits = {
  verifyEveryMs: 1_000,
  verifyPercentMax: 1,
  verifyEntriesMax: 512,
  verifyRestMsMax: 60_000,
  verifyToldMax: 1_000,
  heldCommandsMax: 256,
  soloCommandsMax: 64,
  suspectGroupsMax: 8,
  suspectAloneMs: 1_000,
  suspectAloneMsMax: 16_000,
  lettersReadMax: 10_000,
  deadLettersMax: 10_000,
  deadLetterBytesMax: 64 * 1024 * 1024,
  deadLetterAgeMsMax: 30 * 24 * 3600_000,
}
