/** The part of `Limits` for verification in production, quarantine, dead letters and poison detection. */

export interface SafeguardLimits {
  /** Verification in production: pause between actors, maximum percentage of time, maximum entries per actor. */
  readonly verifyEveryMs: number
  readonly verifyPercentMax: number
  readonly verifyEntriesMax: number
  /** Caps the pause between actors, because the time measured for the last one may include a suspended process. */
  readonly verifyRestMsMax: number
  /** Differing actors that are remembered, so that each is reported once. */
  readonly verifyToldMax: number
  /**
   * Commands kept for one quarantined actor, not counting results of its own work; further ones become dead letters.
   */
  readonly heldCommandsMax: number
  /**
   * After a kill, up to this many commands get a commit each. With more, finding the poison command takes one more
   * crash.
   */
  readonly soloCommandsMax: number
  /**
   * Activities that were running at three crashes in a row are restarted in up to this many groups, one after another.
   * The next group starts after `suspectAloneMs`, which doubles with every attempt after the fourth, up to
   * `suspectAloneMsMax`.
   */
  readonly suspectGroupsMax: number
  readonly suspectAloneMs: number
  readonly suspectAloneMsMax: number
  /**
   * Number of dead letters that a shard searches for poison commands whose actors were never created. If there are
   * more, it searches only after a kill.
   */
  readonly lettersReadMax: number
  /** Dead letters of a shard: their number, encoded bytes and age. Beyond that the oldest are dropped. */
  readonly deadLettersMax: number
  readonly deadLetterBytesMax: number
  readonly deadLetterAgeMsMax: number
}

export const safeguardLimits: SafeguardLimits = {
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
