/** Describes ended actors that are kept beyond `retainMs`, for the command line and the console. */

import type { KeptActors } from '#actors/contract/problems.ts'
import { shellWord } from '#actors/model/settlement.ts'
import { plural } from '../util/plural.ts'

export function keptActorsText({ type, version, count, example }: KeptActors): string {
  const found = `'retainMs' has passed for at least ${plural(count, 'ended actor')} of '${type}', such as ${example}`
  if (version === undefined)
    return `${found}, but dead letters keep them. Retry or drop the letters of 'perdure dead list --type ${shellWord(type)}'`
  const ended = `perdure list ${shellWord(type)} --version ${shellWord(version)} --json | jq -r 'select(.status != "active").id'`
  return `${found}, but their removed version ${version} has an unknown or unlimited 'retainMs'. List that version under 'previous' again, with a 'retainMs', or delete all of its ended actors: ${ended} | xargs -n 1 perdure erase`
}

/** Adds up the lists of several shards. */
export function mergedKeptActors(lists: readonly KeptActors[]): KeptActors[] {
  const merged = new Map<string, KeptActors>()
  for (const kept of lists) {
    const key = JSON.stringify([kept.type, kept.version])
    merged.set(key, { ...kept, count: kept.count + (merged.get(key)?.count ?? 0) })
  }
  return [...merged.values()]
}
