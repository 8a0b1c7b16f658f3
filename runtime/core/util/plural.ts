/** Counts in sentences. The console uses this too, so it needs nothing of Node.js. */

/** `1 actor`, `1,200 actors`. */
export function plural(count: number, singular: string, many = `${singular}s`): string {
  return `${count.toLocaleString('en')} ${count === 1 ? singular : many}`
}
