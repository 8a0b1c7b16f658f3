/** Lengths of time in milliseconds. */

export const hourMs = 3600_000
export const dayMs = 24 * hourMs
