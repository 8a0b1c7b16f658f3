/** Shows how far a long stage of the training or the import has come. */

export type Progress = typeof progress

/**
 * Returns a function that counts a step, and shows the count on standard error: in place on a terminal, rarely in a
 * log.
 */
export function progress(what: string): () => void {
  const { isTTY } = process.stderr
  let [steps, shownAt] = [0, Number.NEGATIVE_INFINITY]
  return () => {
    steps++
    if (performance.now() - shownAt < (isTTY ? 500 : 10_000)) return
    shownAt = performance.now()
    if (isTTY && steps > 1) process.stderr.moveCursor(0, -1)
    console.error(steps === 1 ? `${what} …` : `${what}: ${steps.toLocaleString('en-US')}`)
  }
}

/** Makes a text with parts of a file safe for a terminal: each control character but a line break becomes a space. */
export const printable = (text: string): string => text.replace(/[^\P{Cc}\n]/gu, ' ')
