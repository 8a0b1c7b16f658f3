export type Progress = typeof progress

/** Returns a function that counts a step, and shows the count on standard error: at first, and then every two seconds. */
export function progress(what: string): () => void {
  let [steps, shownAt] = [0, Number.NEGATIVE_INFINITY]
  return () => {
    steps++
    if (performance.now() - shownAt < 2_000) return
    shownAt = performance.now()
    console.error(steps === 1 ? `${what} …` : `${what}: ${steps.toLocaleString('en-US')}`)
  }
}
