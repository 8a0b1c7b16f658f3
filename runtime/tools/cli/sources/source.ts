/**
 * Selects the source of a command's data: a cluster, the runtime that uses the data directory, or the journal in it when no
 * runtime is running. Also has the helpers for paged results and command ids.
 */

import { existsSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { type Api, verbOf } from '#actors/contract/contract.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { ConnectionLostError, NotRunningError, SilentError } from '#runtime/api/control/connection.ts'
import { type ControlApi, controlApi } from '#runtime/api/control/control-api.ts'
import { findControl } from '#runtime/api/control/socket-path.ts'
import { mintLastingId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { forwardingApi } from '#runtime/core/views/forwarding-api.ts'
import { type ClusterFlags, clusterNameOption, natsOption, serversOf } from '../input/cluster-flags.ts'
import type { ConnectedCluster } from './cluster.ts'

/** Options of every command that reads a data directory or a cluster. */
export interface SourceFlags extends ClusterFlags {
  readonly path: string
  /** A module with the definitions, for information that the journal does not contain. */
  readonly actors?: string
  /** Set by a command that makes a request for each actor or dead letter. Such requests go over a channel. */
  readonly isBulk?: true
}

export function pathOption(): Option {
  return new Option('--path <dir>', 'the data directory of the runtime or of a demo')
    .env('PERDURE_PATH')
    .default('./data')
}

export function actorsOption(): Option {
  return new Option(
    '--actors <module>',
    'a module with the definitions, needed for earlier states when the runtime is stopped',
  )
}

export function reasonOption(): Option {
  return new Option('--reason <text>', 'why, for the audit log')
}

/** Adds the options that select the source, and `--json`. */
export function withSourceOptions(command: Command): Command {
  return withSource(command).option('--json', 'print JSON instead of text')
}

/** Adds the options that select the source. */
export function withSource(command: Command): Command {
  return command
    .addOption(pathOption())
    .addOption(
      natsOption('use the cluster on these NATS servers; an explicit --path takes precedence over NATS_URL'),
    )
    .addOption(clusterNameOption())
    .hook('preAction', (_, asked) => preferPath(asked))
}

/** An explicit directory takes precedence over servers from environment variables. */
function preferPath(command: Command): void {
  const isNamed = command.getOptionValueSource('path') !== 'default'
  if (isNamed && command.getOptionValueSource('nats') === 'env')
    command.setOptionValueWithSource('nats', undefined, 'default')
}

/** The path of the journal: the directory itself, or the folder in a demo's directory. */
export function dataDirectory(path: string): string {
  const inside = join(path, 'journal')
  return resolve(existsSync(join(inside, 'journal.db')) ? inside : path)
}

/**
 * Returns the result of `use` for the cluster, the running runtime, or the journal if none runs. The signal aborts all
 * waiting.
 */
export async function withApi<Result>(
  flags: SourceFlags,
  work: (api: Api) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  const use = (api: Api) => work(asThisUser(api))
  if (serversOf(flags) !== undefined) return withCluster(flags, ({ api }) => use(api), signal)
  const path = dataDirectory(flags.path)
  const clock = new SystemClock()
  const live = await findRuntime(path, clock)
  if (live === undefined) {
    const { withJournal } = await import('./offline.ts')
    return withJournal(path, flags.actors, clock, use)
  }
  const close = () => live.close()
  signal?.addEventListener('abort', close, { once: true })
  try {
    return await use(flags.isBulk ? { ...live, ...live.channel } : live)
  } finally {
    close()
  }
}

/** Returns the result of `use` for the cluster. The signal aborts all waiting. */
export async function withCluster<Result>(
  flags: ClusterFlags,
  use: (cluster: ConnectedCluster) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  const cluster = await (await import('./cluster.ts')).connectTo(flags)
  signal?.addEventListener('abort', () => void cluster.close().catch(() => {}), { once: true })
  try {
    return await use(cluster)
  } finally {
    await cluster.close()
  }
}

/**
 * Does what `withCluster` does, for work that writes to a bucket. A write that NATS has denied may fail in any way, so
 * after a denial the denial is reported instead of the error.
 */
export function withClusterAsMember<Result>(
  flags: ClusterFlags,
  use: (cluster: ConnectedCluster) => Promise<Result>,
): Promise<Result> {
  return withCluster(flags, cluster =>
    use(cluster).catch(async (error: unknown) => {
      const { DeniedError } = await import('#cluster/index.ts')
      const { firstDenial } = cluster.connection
      throw firstDenial === undefined ? error : new DeniedError(firstDenial)
    }),
  )
}

/** Names the user of the operating system as the caller of each command that has none. */
export function asThisUser(api: Api): Api {
  const attributed = forwardingApi((name, input) => {
    const { role } = verbOf(name)
    const isRecorded = role === 'act' || role === 'operate'
    const request = isRecorded
      ? { ...input, caller: input.caller ?? { name: userName(), via: 'cli' } }
      : input
    return (api[name] as (input: object) => unknown).call(api, request)
  })
  return { ...api, ...attributed }
}

function userName(): string {
  try {
    return userInfo().username
  } catch {
    // In a container the user may have no entry in the password file.
    return `uid ${process.getuid?.()}`
  }
}

/** The runtime that uses the directory, if it responds. A killed runtime may have left its files behind. */
export async function findRuntime(path: string, clock: Clock): Promise<ControlApi | undefined> {
  if (findControl(path) === undefined) return undefined
  const live = controlApi({ path, clock, limits })
  try {
    await live.describe()
    return live
  } catch (error) {
    live.close()
    if (error instanceof NotRunningError) return undefined
    throw error
  }
}

/**
 * Items of all pages, until a page is empty or `limit` is reached. Each page is requested with the last item of the
 * previous one.
 */
export async function* pagesOf<Item>(
  next: (last: Item | undefined) => Promise<readonly Item[]>,
  limit = Number.POSITIVE_INFINITY,
): AsyncGenerator<Item> {
  let left = limit
  for (let last: Item | undefined; left > 0;) {
    const page = await next(last)
    for (const item of page.slice(0, left)) yield item
    left -= page.length
    if (page.length === 0) return
    last = page.at(-1)
  }
}

/**
 * Runs a command under the user's id or a generated one. If the runtime stops before it replies, the command can be repeated with
 * this id without being applied twice.
 * @throws PerdureError that contains the id, if the command may have been applied.
 */
export async function withCommandId<Result>(
  given: string | undefined,
  work: (id: string) => Promise<Result>,
): Promise<Result> {
  const id = given ?? mintLastingId()
  try {
    return await work(id)
  } catch (error) {
    // A message that already names the id needs no addition.
    if (!isOutcomeUnknown(error) || error.message.includes(id)) throw error
    const { code, retryable, actorId, details, message } = error
    throw new PerdureError(code, `${message}: --id ${id}`, {
      retryable,
      actorId,
      details: { ...details, commandId: id },
    })
  }
}

function isOutcomeUnknown(error: unknown): error is PerdureError {
  if (error instanceof ConnectionLostError || error instanceof SilentError) return true
  return error instanceof PerdureError && error.code === 'Timeout'
}
