/** Ranks names by similarity, for "did you mean" suggestions in errors. */
import { distance } from 'fastest-levenshtein'

/** Sorts the names, most similar to `asked` first. */
export function nearestFirst(asked: string, names: Iterable<string>): string[] {
  return [...names]
    .map(name => ({ name, nameDistance: nameDistance(asked, name) }))
    .sort((one, other) => one.nameDistance - other.nameDistance)
    .map(({ name }) => name)
}

/** Case-insensitive edit distance. A prefix, or the last segment of a path, counts as a close match. */
function nameDistance(asked: string, given: string): number {
  const [written, name] = [asked.toLowerCase(), given.toLowerCase()]
  const last = name.slice(name.lastIndexOf('.') + 1)
  if (name.startsWith(written) || last.startsWith(written)) return 0.5
  return Math.min(distance(written, name), distance(written, last) + 0.5)
}
