/** Ranks names by similarity, for "did you mean" suggestions in errors. */
import { distance } from 'fastest-levenshtein'

/** A request may have a name of any length, which must not cost that much for each known name. */
const ASKED_CHARS_MAX = 256

/** Sorts the names, most similar to `asked` first. */
export function nearestFirst(asked: string, names: Iterable<string>): string[] {
  return [...names]
    .map(name => ({ name, nameDistance: nameDistance(asked.slice(0, ASKED_CHARS_MAX), name) }))
    .sort((a, b) => a.nameDistance - b.nameDistance)
    .map(({ name }) => name)
}

/** Case-insensitive edit distance. A prefix, or the last segment of a path, counts as a close match. */
function nameDistance(asked: string, given: string): number {
  const [written, name] = [asked.toLowerCase(), given.toLowerCase()]
  const last = name.slice(name.lastIndexOf('.') + 1)
  // The half points rank a prefix, which may be the whole name, before one typing error. They rank a mistyped last
  // segment just after a whole name with as many errors.
  if (name.startsWith(written) || last.startsWith(written)) return 0.5
  return Math.min(distance(written, name), distance(written, last) + 0.5)
}

/**
 * The name that `asked` misspells, if any: it differs in case, separators, number or unit (`timeout_ms`, `schema`,
 * `delaySeconds`), or by one typing error, or two in a long name. Names of up to three letters allow only a swap.
 */
export function nearMiss(asked: string, names: Iterable<string>): string | undefined {
  if (asked.length > ASKED_CHARS_MAX) return undefined
  const written = plainName(asked)
  const all = [...names]
  return (
    all.find(name => plainName(name) === written) ??
    all.find(name => stemOf(name) === stemOf(asked)) ??
    nearestFirst(asked, all).find(
      name => isMistyped(written, plainName(name)) || isMistyped(stemOf(asked), stemOf(name)),
    )
  )
}

/** A name without case and separators. */
export function plainName(name: string): string {
  return name.toLowerCase().replace(/[-_ ]/g, '')
}

/** Matches a unit at the end of a name or before a final `Max`, as in `delayInSeconds`, `timeout_ms` or `waitMsMax`. */
const UNIT =
  /(?<=[a-z])(?:_?In|_in)?(?:Ms|MS|Millis|Milliseconds|Secs?|Seconds|Minutes|_(?:ms|secs?|seconds))(?=(?:Max)?$)/

/** A plain name without its unit, `Max` and plural. */
function stemOf(name: string): string {
  const bare = name.replace(UNIT, '').replace(/(?<=[a-z])Max$|^max(?=[A-Z])/, '')
  return plainName(bare)
    .replace(/ies$/, 'y')
    .replace(/(?<=..)s$/, '')
}

function isMistyped(written: string, name: string): boolean {
  const edits = distance(written, name)
  // A swap of two letters is one typing error, but has an edit distance of 2.
  if (edits === 2 && isSwapped(written, name)) return true
  if (name.length < 4 || written.length < 3) return false
  return edits <= (Math.min(written.length, name.length) < 8 ? 1 : 2)
}

/** Whether two adjacent letters are swapped. */
function isSwapped(written: string, name: string): boolean {
  const at = [...name].findIndex((character, index) => character !== written[index])
  return written === `${name.slice(0, at)}${name[at + 1]}${name[at]}${name.slice(at + 2)}`
}
