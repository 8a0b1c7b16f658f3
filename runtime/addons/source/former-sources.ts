/**
 * Finds the sources that a deploy has renamed or removed, and whose messages a new source would apply again. Also tells
 * which commands such a source, or the source itself before a restore, has applied already.
 */

import type { Api } from '#actors/contract/contract.ts'
import type { SourceView } from '#actors/contract/system.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { InheritedMarks, SourceMark, SourceState } from '#actors/model/commit.ts'
import { isAfter, lastWholeMessage, markIn, sourcesIn } from '#actors/model/source.ts'
import { matchOf, type RawMessage, shardOf } from '#cluster/index.ts'
import type { StreamSourceOptions } from './definition.ts'
import type { Shards } from './delivery.ts'
import type { RoutedCommand } from './router.ts'

export interface FormerSource {
  readonly name: string
  /** The sequence up to which all shards have applied its messages. */
  readonly upTo: number
  /** A crash may have left some shards further ahead. These marks say how far. */
  readonly applied: readonly InheritedMarks[]
}

/**
 * Returns the sources that have read some of these subjects from the same stream, and that the program no longer has.
 * A source that the program still has shares its messages on purpose.
 * @param names the sources that the program has
 * @throws UnavailableError if a shard does not respond, since it may store a former source
 */
export async function formerSources(
  { stream, subjects = ['>'] }: StreamSourceOptions,
  names: readonly string[],
  api: Pick<Api, 'system'>,
  shards: Shards,
): Promise<FormerSource[]> {
  const { sources = [], position } = await api.system()
  // The sum `position` is absent unless all shards have responded.
  if (position === undefined)
    throw new UnavailableError('a new source begins only when all shards have responded')
  // If a source's subjects were never stored, it may have read any.
  const sharesSubjects = ({ subjects: read = ['>'] }: SourceView): boolean =>
    read.some(pattern => subjects.some(filter => matchOf(filter, pattern) !== 'none'))
  const former = sources
    .filter(source => !names.includes(source.name) && source.stream === stream)
    .filter(sharesSubjects)
  return await Promise.all(former.map(({ name }) => progressOf(name, shards)))
}

async function progressOf(name: string, shards: Shards): Promise<FormerSource> {
  const positions = await Promise.all(
    Array.from(
      { length: shards.shardCount },
      (_, number) =>
        shards.shard(number)?.running?.journal.taken() ?? shards.sourceNetwork!.positions(number, name),
    ),
  )
  const {
    sequence,
    generation,
    formerMarks,
    subjects = ['>'],
    inherited = [],
  } = sourcesIn(positions.flat()).get(name)!
  const marks = positions.map(ofShard => markIn(ofShard, name, generation))
  return {
    name,
    // A source stores its position after it has applied the messages, so a stop or a crash may leave that position
    // behind.
    upTo: Math.max(sequence, Math.min(...marks.map(lastWholeMessage))),
    applied: [...inherited, ...[...formerMarks, marks].map(marks => ({ subjects, marks }))],
  }
}

/** Describes what a new source at that position would apply again. Returns undefined if there is nothing. */
export function repeatOf(former: readonly FormerSource[], sequence: number): string | undefined {
  const [furthest] = former
    .filter(
      ({ upTo, applied }) => upTo > sequence || applied.some(({ marks }) => reachesBeyond(marks, sequence)),
    )
    .toSorted((a, b) => b.upTo - a.upTo)
  if (furthest === undefined) return undefined
  const { name, upTo, applied } = furthest
  const rest = applied.some(({ marks }) => reachesBeyond(marks, upTo)) ? ', and some later ones' : ''
  return `the former source '${name}' has applied the messages up to ${upTo}${rest}. To go on without repeating any, begin at ${upTo + 1}`
}

export function reachesBeyond(marks: readonly SourceMark[], sequence: number): boolean {
  return marks.some(mark => mark.sequence > sequence)
}

/** Whether a shard has taken the command before a restore, or from a source that this one continues. */
export function hasRunBefore(
  routed: RoutedCommand,
  { subject }: RawMessage,
  { formerMarks, inherited }: SourceState,
): boolean {
  const isTaken = (marks: readonly SourceMark[]) =>
    !isAfter(routed, marks[shardOf(routed.command.target, marks.length)]!)
  if (formerMarks.some(isTaken)) return true
  // The dead letters of a former source went to another home shard, and only a source that runs can retry one.
  if (inherited === undefined || routed.refusal !== undefined) return false
  return inherited.some(
    ({ subjects, marks }) => subjects.some(filter => matchOf(filter, subject) === 'all') && isTaken(marks),
  )
}
