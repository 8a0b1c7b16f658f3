/** The dead letter of an event that a machine has ignored as a double click. The console imports this module too. */

/** The name of its error, which is stored. */
export const DOUBLE_CLICK = 'DoubleClick'

/** Why a retry of many dead letters leaves it out. */
export const RETRY_ONE_BY_ONE =
  'A double click would take effect twice, so these dead letters are only retried one by one.'
