/** Finds the sources that a deploy has renamed or removed, and whose messages a new source would apply again. */

import type { Api } from '#actors/contract/contract.js'
import type { SourceView } from '#actors/contract/system.js'
import { UnavailableError } from '#actors/errors/errors.js'
import { matchOf } from '#cluster/index.js'
import type { StreamSourceOptions } from './definition.js'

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
): Promise<SourceView[]> {
  const { sources = [], position } = await api.system()
  // The sum `position` is absent unless all shards have responded.
  if (position === undefined)
    throw new UnavailableError('a new source begins only when all shards have responded')
  // If a source's subjects were never stored, it may have read any.
  const sharesSubjects = ({ subjects: read = ['>'] }: SourceView): boolean =>
    read.some(pattern => subjects.some(filter => matchOf(filter, pattern) !== 'none'))
  return sources
    .filter(source => !names.includes(source.name) && source.stream === stream)
    .filter(sharesSubjects)
}
