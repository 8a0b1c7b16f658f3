/** Fuzzes what is read from disks and logs: segments, their patches and compression, and backups. */
import { createHash } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit } from '#actors/model/commit.ts'
import { readManifest, runBackupJob } from '#journal/backup/jobs.ts'
import { translated } from '#journal/files/database.ts'
import { commitForm, manifestFile } from '#journal/index.ts'
import { compressed, decompressed } from '#journal/segment/compression.ts'
import { patchedState, patchOf } from '#journal/segment/patch.ts'
import { contentsOf, keptIndexes, packSegment } from '#journal/segment/segment.ts'
import { readClusterManifest } from '#runtime/hosts/backup/backup-format.ts'
import { readValues } from '#runtime/hosts/backup/value-file.ts'
import { CommitMaker, noise } from '#test/support/journal-commits.ts'
import { openForTest } from '#test/support/journal-files.ts'
import { Dice, json, messagePack, mutated, richValue } from './inputs.ts'
import type { Target } from './messages.ts'

/** The callers of these decoders report any error as damage. */
function returns(decode: () => unknown): boolean {
  try {
    decode()
    return true
  } catch {
    return false
  }
}

async function succeeds(read: () => unknown): Promise<boolean> {
  try {
    await read()
    return true
  } catch (error) {
    if (error instanceof SetupError) return false
    throw error
  }
}

function commitOf(dice: Dice, maker = new CommitMaker()): Commit {
  const event = () => ({ type: 'SET', value: richValue(dice, 1) })
  const command: Command = { kind: 'message', commandId: 'c', target: 'box/b', event: event() }
  const applied = ['box/a', ...dice.list(3, () => 'box/b')].map(address => ({ address, event: event() }))
  const removals = { roots: ['box/c'], bases: [], isErasure: false }
  return maker.make(applied, { pending: dice.list(2, () => command), ...(dice.oneIn(3) && { removals }) })
}

/** Past the hashes, which would refuse every mutation. */
export const segments: Target = dice => {
  const segment = packSegment(1, commitOf(dice))
  const part = dice.pick(['entries', 'records'] as const)
  const changed = { ...segment, hasLetters: true, [part]: mutated(dice, segment[part]) }
  return returns(() => [keptIndexes(changed.entries), contentsOf(changed)])
}

export const loggedCommits: Target = dice => {
  const packed = commitForm.writer().pack(commitOf(dice))
  const bytes = mutated(dice, packed.length % 4 === 0 ? commitForm.compress(packed) : packed)
  return returns(() => commitForm.unpack(bytes).whole(() => undefined, { stream: 'JOURNAL', shard: 0 }))
}

const state = Buffer.from(noise(3_000))

export const patches: Target = dice => {
  const patch = mutated(dice, patchOf(state, mutated(dice, state)) ?? state)
  return returns(() => patchedState(state, patch))
}

const stream = compressed(Buffer.from(noise(100).repeat(50)))

export const compression: Target = dice => decompressed(mutated(dice, stream)) !== undefined

export function valueFiles(directory: string): Target {
  const file = join(directory, 'values')
  return dice => {
    const parts = dice.list(3, () => {
      const part = Buffer.concat([Buffer.alloc(4), messagePack(dice)])
      part.writeUInt32LE(part.length - 4)
      return part
    })
    writeFileSync(file, dice.oneIn(2) ? Buffer.concat(parts) : mutated(dice, Buffer.concat(parts)))
    return succeeds(() => [...readValues(file)])
  }
}

export function manifests(directory: string): Target {
  return dice => {
    const valid = { position: 1, commits: 1, bytes: 1, sha256: 'a'.repeat(64) }
    const field = dice.pick([...Object.keys(valid), 'cluster', 'files', 'shards', 'format'])
    const cluster = dice.oneIn(2) && { cluster: 'perdure' }
    writeFileSync(
      manifestFile(directory),
      json(dice, value => ({ ...valid, ...cluster, [field]: value })),
    )
    return succeeds(() => readClusterManifest(directory) ?? readManifest(directory))
  }
}

/** Restores a backup with a changed file. The manifest is made to fit, so that the checks behind its checksum are reached. */
export async function backups(directory: string): Promise<Target> {
  const [data, backup, from, to] = ['data', 'backup', 'from', 'to'].map(name => join(directory, name)) as [
    string,
    string,
    string,
    string,
  ]
  const journal = openForTest(data)
  const maker = new CommitMaker()
  for (let seed = 1; seed <= 20; seed++) await journal.append(commitOf(new Dice(seed), maker))
  await journal.backup(backup)
  journal.close()
  return dice => {
    for (const path of [from, to]) rmSync(path, { recursive: true, force: true })
    cpSync(backup, from, { recursive: true })
    mkdirSync(to)
    const name = dice.oneIn(10) ? 'high-water' : 'journal.db'
    const bytes = readFileSync(join(from, name))
    // The start of a page has its structure, the end its rows.
    const at = Math.max(0, dice.below(bytes.length / 8192) * 8192 - dice.pick([0, 256]))
    mutated(dice, bytes.subarray(at, at + 256)).copy(bytes, at)
    writeFileSync(join(from, name), bytes)
    const sha256 = createHash('sha256')
      .update(readFileSync(join(from, 'journal.db')))
      .digest('hex')
    writeFileSync(manifestFile(from), JSON.stringify({ ...readManifest(backup), sha256 }))
    const restored = runBackupJob({ kind: 'restore', from, to, stepPages: 256, syncBytes: 2 ** 21 })
    // As the thread of a restore does.
    return succeeds(() => restored.catch(error => Promise.reject(translated(error, join(to, 'journal.db')))))
  }
}
