/** Reports what an actor misses by an edit or an import. */

export function missedWarning(cause: string): string {
  return `${cause}. 'perdure verify --waiting' names the actors`
}
