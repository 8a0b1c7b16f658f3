/**
 * Transfers a shard's journal, with its history, from a member to another process. The member makes a backup of the journal in its own
 * directory, which blocks no commit, and serves the files in chunks. The result is a backup of that one journal.
 *
 * Invariant: a member keeps a copy only while it is being fetched.
 */

import { createHash } from 'node:crypto'
import { mkdir, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { decodeReceived, encode, toErrorValue } from '#actors/codec/codec.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { within } from '#actors/ports/timers.ts'
import { unlessAborted } from '#actors/util/listeners.ts'
import type { ClusterClient, ClusterLayout } from '#cluster/index.ts'
import { backupJournal, journalFiles, manifestFile, readManifest } from '#journal/index.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import { hasJournal, shardDirectory } from '../shards/shard-directory.ts'

export const TRANSFER_VERB = 'transfer'

const CHUNK_BYTES = 512 * 1024
/** How long a request waits for the copy before it is repeated. */
const POLL_MS = 2_000
/** A copy that nobody has asked for during this time is deleted. */
const IDLE_MS = 60_000

const FILES = {
  manifest: manifestFile,
  highWater: (directory: string) => journalFiles(directory).highWater,
  journal: (directory: string) => journalFiles(directory).journal,
}

/** Requests and replies are sent between different versions, so their fields are fixed. */
interface Request {
  /** Chosen by the caller. The first request with an id begins the copy. */
  readonly id: string
  readonly shard: number
  /** Absent: the transfer is over. */
  readonly file?: keyof typeof FILES
  readonly offset: number
}

/** Without `chunk`, the copy is not ready yet. An empty chunk is the end of the file. */
type Reply =
  { readonly ok: true; readonly chunk?: Uint8Array } | { readonly ok: false; readonly message: string }

interface Transfer {
  readonly shard: number
  readonly directory: string
  readonly copied: Promise<unknown>
  readonly aborting: AbortController
  cancelExpiry(): void
}

interface TransfersDeps {
  readonly logger: HostLogger
  /** The member's data directory. */
  readonly path: string
  readonly clock: Clock
  /** The journal of a shard that the member owns or stands by for. */
  journalOf(shard: number): Journal | undefined
}

/** Serves the transfers of a member's journals, also of those shards that the member no longer follows. */
export class JournalTransfers {
  readonly #deps: TransfersDeps
  readonly #directory: string
  readonly #transfers = new Map<string, Transfer>()
  /** Resolves once the copies that a killed process may have left are deleted. */
  readonly #cleaned: Promise<void>

  constructor(deps: TransfersDeps) {
    this.#deps = deps
    this.#directory = join(deps.path, 'transfers')
    this.#cleaned = remove(this.#directory, deps)
  }

  /** Never rejects. */
  async handle(body: Uint8Array): Promise<Uint8Array> {
    try {
      return encode({
        ok: true,
        chunk: await this.#serveChunk(decodeReceived(body) as Request),
      } satisfies Reply)
    } catch (error) {
      return encode({ ok: false, message: toErrorValue(error).message } satisfies Reply)
    }
  }

  isSending(shard: number): boolean {
    return [...this.#transfers.values()].some(transfer => transfer.shard === shard)
  }

  /** Ends the transfers of a shard, and deletes their copies. */
  async endAll(shard: number): Promise<void> {
    await Promise.all(
      [...this.#transfers].flatMap(([id, transfer]) => (transfer.shard === shard ? this.#end(id) : [])),
    )
  }

  async close(): Promise<void> {
    await Promise.all([...this.#transfers.keys()].map(id => this.#end(id)))
    await remove(this.#directory, this.#deps)
  }

  async #serveChunk({ id, shard, file, offset }: Request): Promise<Uint8Array | undefined> {
    if (file === undefined) return void (await this.#end(id))
    if (!Object.hasOwn(FILES, file) || !Number.isSafeInteger(shard))
      throw new Error('the request is malformed')
    const { clock } = this.#deps
    // A transfer begins with the manifest, which is the first of `FILES`.
    const isFirst = file === 'manifest' && offset === 0
    const transfer = this.#transfers.get(id) ?? (isFirst ? this.#begin(id, shard) : undefined)
    if (transfer === undefined) throw new Error('the transfer has expired, or the member was restarted')
    transfer.cancelExpiry()
    transfer.cancelExpiry = clock.after(IDLE_MS, () => void this.#end(id))
    // If the copy is not ready in time, the reply has no chunk, and the caller asks again. The `await` below throws if
    // the copying has failed.
    if (!(await within(clock, POLL_MS, () => transfer.copied.then(noop, noop)))) return undefined
    await transfer.copied
    await using handle = await open(FILES[file](transfer.directory))
    const { buffer, bytesRead } = await handle.read(new Uint8Array(CHUNK_BYTES), 0, CHUNK_BYTES, offset)
    return buffer.subarray(0, bytesRead)
  }

  #begin(id: string, shard: number): Transfer {
    if (!hasJournal(shard, this.#deps)) throw new Error(`this member has no journal of shard ${shard}`)
    this.#deps.journalOf(shard)?.flush()
    const directory = join(this.#directory, mintCommandId())
    const aborting = new AbortController()
    const copied = this.#cleaned.then(() =>
      backupJournal(shardDirectory(shard, this.#deps), directory, aborting),
    )
    const transfer = { shard, directory, copied, aborting, cancelExpiry: noop }
    this.#transfers.set(id, transfer)
    return transfer
  }

  async #end(id: string): Promise<void> {
    const transfer = this.#transfers.get(id)
    if (transfer === undefined) return
    this.#transfers.delete(id)
    transfer.cancelExpiry()
    transfer.aborting.abort()
    await transfer.copied.catch(noop)
    await remove(transfer.directory, this.#deps)
  }
}

export interface FetchDeps {
  readonly client: Pick<ClusterClient, 'requests'>
  readonly layout: Pick<ClusterLayout, 'names'>
  readonly limits: Limits
  readonly signal?: AbortSignal
}

/**
 * Fetches a member's journal of a shard into a new directory, and checks it against its manifest. After a failure nothing remains.
 * @throws UnavailableError; the signal's reason.
 */
export async function fetchJournal(
  member: string,
  shard: number,
  to: string,
  deps: FetchDeps,
): Promise<void> {
  const id = mintCommandId()
  const request = (fields: Pick<Request, 'file' | 'offset'>) => ask(member, { id, shard, ...fields }, deps)
  await mkdir(to, { recursive: true, mode: 0o700 })
  try {
    const hash = createHash('sha256')
    for (const file of Object.keys(FILES) as (keyof typeof FILES)[]) {
      await using handle = await open(FILES[file](to), 'wx')
      for (let offset = 0, isEnd = false; !isEnd;) {
        deps.signal?.throwIfAborted()
        const chunk = await request({ file, offset })
        if (chunk === undefined) continue
        await handle.writeFile(chunk)
        if (file === 'journal') hash.update(chunk)
        offset += chunk.length
        isEnd = chunk.length === 0
      }
    }
    if (hash.digest('hex') !== readManifest(to).sha256)
      throw new UnavailableError(
        `the journal of shard ${shard} from member ${member} does not match its checksum`,
      )
  } catch (error) {
    await rm(to, { recursive: true, force: true })
    throw error
  } finally {
    // Tells the member that the transfer is over. If that fails, the member deletes its copy when the copy expires.
    const ended = ask(member, { id, shard, offset: 0 }, { ...deps, signal: undefined }).catch(noop)
    if (deps.signal?.aborted !== true) await ended
  }
}

async function ask(
  member: string,
  request: Request,
  { client, layout, limits, signal }: FetchDeps,
): Promise<Uint8Array | undefined> {
  const subject = layout.names.member(member, TRANSFER_VERB)
  const timeoutMs = POLL_MS + limits.remoteReplyMsMax
  const pending = client.requests.ask(subject, `member ${member}`, encode(request), timeoutMs)
  const reply = decodeReceived(await unlessAborted(pending.reply, signal)) as Reply
  if (reply.ok) return reply.chunk
  throw new UnavailableError(
    `member ${member} cannot send its journal of shard ${request.shard}: ${reply.message}`,
  )
}

function remove(directory: string, { logger }: TransfersDeps): Promise<void> {
  return rm(directory, { recursive: true, force: true }).catch((error: unknown) =>
    logger.warn(
      { directory, error: toErrorValue(error) },
      'could not delete the copy of a journal, which erasures do not reach: delete it',
    ),
  )
}

function noop(): void {}
