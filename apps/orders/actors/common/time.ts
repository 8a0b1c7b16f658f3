/** Lengths of time in milliseconds. */

const hourMs = 3600_000
export const dayMs = 24 * hourMs
