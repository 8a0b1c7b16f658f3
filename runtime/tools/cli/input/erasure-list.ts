/**
 * Reads the file of `restore --erasures`. Each line names an actor, or is the record of an erasure as `perdure audit
 * --erasures` prints it.
 */
import { readFileSync } from 'node:fs'
import type { AuditView } from '#actors/contract/audit.ts'
import { SetupError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { AuditRecord } from '#actors/model/audit.ts'
import { CALLER_CHANNELS } from '#actors/model/caller.ts'
import { defined } from '#actors/util/defined.ts'
import { erasureRecord } from '#runtime/core/engine/index.ts'
import { assertErasable } from '#runtime/core/shard/erasure.ts'
import type { ErasureList } from '#runtime/hosts/backup/later-erasures.ts'
import { address } from './arguments.ts'

/**
 * Returns the latest erasure of each actor in the file.
 * @throws SetupError `InvalidDefinition`
 */
export function readErasureList(file: string, now: number): ErasureList {
  const list = new Map<string, AuditRecord>()
  // A line that only names an actor has no time, so the actor counts as erased `now`.
  const ofActor = (root: Address) => {
    assertErasable(root)
    return erasureRecord(root, { via: 'cli' }, now)
  }
  let location = file
  try {
    for (const [index, text] of readFileSync(file, 'utf8').split('\n').entries()) {
      location = `line ${index + 1} of ${file}`
      const line = text.trim()
      if (line === '') continue
      const record = line.startsWith('{') ? recordOf(JSON.parse(line)) : ofActor(address(line))
      // `record.actor` is the hash of the address, so both kinds of line have the same key for one actor.
      if (record.at >= (list.get(record.actor)?.at ?? record.at)) list.set(record.actor, record)
    }
  } catch (error) {
    throw new SetupError('InvalidDefinition', `cannot read ${location}: ${(error as Error).message}`, {
      file,
    })
  }
  return list
}

function recordOf({ at, operation, via, type, actorHash = '', caller, reason }: AuditView): AuditRecord {
  const hasTexts = [type, actorHash, caller ?? '', reason ?? ''].every(text => typeof text === 'string')
  const isErasure = operation === 'erase' && /^[0-9a-f]{32}$/.test(actorHash)
  if (!isErasure || !hasTexts || !Number.isFinite(at) || !CALLER_CHANNELS.includes(via))
    throw new Error("expected TYPE/KEY, or a line that 'perdure audit --erasures' printed")
  return { at, operation, via, type, actor: actorHash, ...defined({ caller, reason }) }
}
