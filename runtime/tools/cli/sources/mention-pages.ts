/**
 * Chooses what `perdure mentions` searches. Besides a cluster or a journal, that may be the backup of a cluster, which
 * has a journal for each shard, and files with the commands and events that were in NATS.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { toErrorValue } from '#actors/codec/codec.ts'
import type { MentionPage } from '#actors/contract/mentions.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Scanned } from '#actors/ports/stored-data.ts'
import { journalFiles, runToCompletion } from '#journal/index.ts'
import { mentionPages } from '#runtime/api/client/mentions.ts'
import { inSource } from '#runtime/api/nats/cluster-mentions.ts'
import { searchPage } from '#runtime/api/verbs/mentions/search-page.ts'
import { assertTexts } from '#runtime/api/verbs/mentions/text-finder.ts'
import { offlineApi } from '#runtime/api/verbs/offline-api.ts'
import { packageVersion } from '#runtime/core/util/package-version.ts'
import {
  type ClusterManifest,
  readClusterManifest,
  type SavedCommand,
} from '#runtime/hosts/backup/backup-format.ts'
import { assertChecksum, readValues } from '#runtime/hosts/backup/value-file.ts'
import { shardDirectory } from '#runtime/hosts/member/shards/shard-directory.ts'
import { serversOf } from '../input/cluster-flags.ts'
import { openReadOnly } from './offline.ts'
import { dataDirectory, type SourceFlags, withApi } from './source.ts'

type Pages = AsyncGenerator<MentionPage>

export async function withMentionPages<Result>(
  flags: SourceFlags,
  texts: readonly string[],
  clock: Clock,
  use: (pages: Pages) => Promise<Result>,
): Promise<Result> {
  assertTexts(texts)
  if (serversOf(flags) !== undefined) return withApi(flags, api => use(mentionPages(api, texts)))
  const path = dataDirectory(flags.path)
  const manifest = readClusterManifest(path)
  if (manifest !== undefined) return use(clusterBackupPages(path, manifest, texts, clock))
  return withApi(flags, api => {
    async function* directoryPages(): Pages {
      // A restore leaves the commands that were not applied yet in this file, until a runtime starts.
      const { commands } = journalFiles(path)
      if (existsSync(commands)) yield* orUnread(commands, filePages(commands, undefined, texts, clock))
      yield* mentionPages(api, texts)
    }
    return use(directoryPages())
  })
}

async function* clusterBackupPages(
  backup: string,
  { shards, files }: ClusterManifest,
  texts: readonly string[],
  clock: Clock,
): Pages {
  for (const shard of shards.keys())
    yield* orUnread(`shard ${shard}`, journalPages(shardDirectory(shard, { path: backup }), texts, clock))
  for (const name of ['commands', 'messages', 'events'] as const)
    yield* orUnread(`the file '${name}'`, filePages(join(backup, name), files[name].sha256, texts, clock))
}

async function* journalPages(path: string, texts: readonly string[], clock: Clock): Pages {
  using journal = openReadOnly(path, clock)
  const perdure = packageVersion()
  yield* mentionPages(offlineApi({ journal, path, clock, limits, perdure, bindings: undefined }), texts)
}

async function* filePages(
  file: string,
  sha256: string | undefined,
  texts: readonly string[],
  clock: Clock,
): Pages {
  const values = readValues<Partial<SavedCommand> & { readonly address?: Address }>(file)
  let isAtEnd = false
  // Each page goes on where the last one has left `values`, so a cursor only has to allow a break.
  function* rest(): Generator<Scanned> {
    for (let next = values.next(); next.done !== true; next = values.next()) {
      const { command, address } = next.value
      yield {
        address: command?.target ?? address,
        place: command ? 'waiting' : 'published',
        value: next.value,
      }
      yield { cursor: '' }
    }
    isAtEnd = true
  }
  while (!isAtEnd) yield runToCompletion(searchPage(rest(), texts, clock))
  if (sha256 !== undefined) await assertChecksum(file, sha256)
}

/** Lets the search go on with the next source if this one is missing or damaged. */
async function* orUnread(source: string, pages: Pages): Pages {
  try {
    for await (const page of pages) yield inSource(source, page)
  } catch (error) {
    yield { hits: [], rows: 0, unread: [`${source}: ${toErrorValue(error).message}`], acceptedLosses: [] }
  }
}
