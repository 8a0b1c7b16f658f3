/** Checks that every journal implementation applies to a commit before appending it. */
import type { Address } from '../../actors/model/address.js'
import type { Commit } from '../../actors/model/commit.js'

/** @throws Error if the commit cannot follow `position`. That is a bug in the engine; nothing is written. */
export function checkCommit(commit: Commit, position: number, hasLetter: (id: string) => boolean): void {
  if (commit.first !== position + 1)
    throw new Error(`a commit begins at position ${commit.first}: expected ${position + 1}`)
  let recorded: Set<Address> | undefined
  for (let index = 0; index < commit.entries.length; index++) {
    const entry = commit.entries[index]!
    if (entry.position !== commit.first + index)
      throw new Error(`entry ${index} has position ${entry.position}: expected ${commit.first + index}`)
    // Usually each actor has one entry, and the records are in the same order.
    if (commit.records[index]?.record.address === entry.address) continue
    recorded ??= new Set(commit.records.map(({ record }) => record.address))
    if (!recorded.has(entry.address))
      throw new Error(
        `the commit at position ${commit.first} has an entry of ${entry.address}, but no record of it`,
      )
  }
  const removed = new Set<string>()
  for (const { id } of commit.settledLetters) {
    if (removed.has(id) || !hasLetter(id))
      throw new Error(
        `the commit at position ${commit.first} removes dead letter '${id}', which does not exist`,
      )
    removed.add(id)
  }
}
