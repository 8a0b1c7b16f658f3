/**
 * The control socket: an HTTP server on a socket in the data directory, for processes of the same user.
 *
 * Invariants: other users can never connect, not even for a moment, since the socket is created in a private directory and then moved.
 * Only the process that owns the data directory calls this, so an existing socket was left by a process that is gone. A runtime works
 * without a control socket if none can be created.
 */

import { once } from 'node:events'
import { chmodSync, mkdirSync, renameSync, rmdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import type { IncomingMessage, RequestListener, Server } from 'node:http'
import type { Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { decodeReceived, encode, toErrorValue } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import type { Command, InvocationToken } from '#actors/model/command.ts'
import { type AttemptStanding, isOfAttempt } from '#runtime/core/engine/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import { http } from '#runtime/core/util/node-http.ts'
import { DETACHED_PATH, HANDOVER_PATH, PROCESS_HEADER, STANDINGS_PATH } from '../http/paths.ts'
import { type ChannelDeps, ChannelServer } from './channel-server.ts'
import { inRequestOrder } from './request-order.ts'
import { type ControlFiles, controlFiles, fitsSocket, makeTempDirectory, pipeOf } from './socket-path.ts'

export interface ControlOptions extends HostDeps {
  /** The data directory, owned by this runtime. */
  readonly directory: string
  readonly handler: RequestListener
  /** Serves the channels (frames.ts). */
  readonly api: ChannelDeps['api']
  /** Called when the given process asks for the directory. Absent: that route does not exist. */
  readonly onHandover?: ((process: string) => void) | undefined
  /** Stores a command of an attempt that a former owner still runs. Absent: that route does not exist. */
  readonly submitDetached?: ((command: Command) => Promise<unknown>) | undefined
  /** Whether the actor still waits for such an attempt. Absent: that route does not exist. */
  readonly standingOf?: ((token: InvocationToken) => AttemptStanding) | undefined
}

export interface ControlSocket {
  /** Accepts no new connections and removes the socket's file; open connections still get their responses. */
  retire(): void
  /** Waits briefly for responses in progress, then closes all connections. */
  close(): Promise<void>
}

/** Opens the control socket. This never fails: if no socket can be created, a warning is logged. */
export async function openControlSocket(options: ControlOptions): Promise<ControlSocket> {
  const { directory, api, limits, logger } = options
  const channels = new ChannelServer({ api, limits, logger })
  const files = controlFiles(directory)
  const problems: string[] = []
  for (const listen of [besideJournal, inTempDirectory]) {
    const server = serverOf(options)
    server.on('connect', (request, socket, head) => channels.accept(request, socket as Socket, head))
    try {
      const remove = await listen(server, files, directory)
      server.on('error', error => logger.warn({ error: toErrorValue(error) }, 'the control socket failed'))
      return socketOn(server, channels, remove, options)
    } catch (error) {
      server.close()
      problems.push(toErrorValue(error).message)
    }
  }
  logger.warn(
    { directory, problems },
    'no control socket: the command line and other processes (connect) cannot reach this runtime; the runtime itself is unaffected',
  )
  return { retire: () => {}, close: async () => {} }
}

function serverOf(options: ControlOptions): Server {
  const { onHandover, submitDetached, standingOf, limits } = options
  const handler = inRequestOrder(options.handler, options.clock)
  const server = http.createServer({ keepAliveTimeout: limits.controlIdleMsMax }, (request, response) => {
    if (submitDetached !== undefined && request.method === 'POST' && request.url === DETACHED_PATH)
      return void storeDetached(request, submitDetached).then(status => response.writeHead(status).end())
    if (standingOf !== undefined && request.method === 'POST' && request.url === STANDINGS_PATH)
      return void standingsFor(request, standingOf).then(
        body => response.writeHead(200).end(body),
        () => response.writeHead(400).end(),
      )
    if (onHandover === undefined || request.method !== 'POST' || request.url !== HANDOVER_PATH)
      return handler(request, response)
    response.writeHead(202, { connection: 'close' }).end()
    onHandover(String(request.headers[PROCESS_HEADER]))
  })
  // Node's own timeout covers only the time between two requests. This one covers connections that never send any. During a request
  // it is off, since waits and streams may be silent for long.
  server.on('connection', socket => socket.setTimeout(limits.controlIdleMsMax))
  server.on('request', ({ socket }) => socket.setTimeout(0))
  server.maxConnections = limits.controlConnectionsMax
  return server
}

async function standingsFor(
  request: IncomingMessage,
  standingOf: (token: InvocationToken) => AttemptStanding,
): Promise<Uint8Array> {
  const tokens = decodeReceived(Buffer.concat(await request.toArray())) as InvocationToken[]
  return encode(tokens.map(token => standingOf(token)))
}

/**
 * Stores the commands of attempts that a former owner still runs, and resolves with the HTTP status. A command that is
 * refused for good counts as stored, since it is obsolete or has become a dead letter, and must not be sent again.
 */
async function storeDetached(
  request: IncomingMessage,
  submit: (command: Command) => Promise<unknown>,
): Promise<number> {
  let commands: readonly Command[]
  try {
    commands = decodeReceived(Buffer.concat(await request.toArray())) as Command[]
    // Besides the commands of its attempts, the former owner may send `gone`, which says that it runs them no longer.
    const isExpected = (candidate: Command) =>
      isOfAttempt(candidate) || (candidate.kind === 'operator' && candidate.order.type === 'gone')
    if (!commands.every(isExpected)) return 400
  } catch {
    return 400
  }
  const outcomes = await Promise.allSettled(commands.map(async command => submit(command)))
  const isFinal = (error: unknown) => error instanceof PerdureError && !error.retryable
  return outcomes.every(outcome => outcome.status === 'fulfilled' || isFinal(outcome.reason)) ? 204 : 503
}

/** Starts to listen. Returns a function that removes the files it made. */
type ListenAddress = (server: Server, files: ControlFiles, directory: string) => Promise<() => void>

const besideJournal: ListenAddress = async (server, { socket, staging, pointer }, directory) => {
  const pipe = pipeOf(directory)
  if (pipe !== undefined) {
    await listening(server, pipe)
    return () => {}
  }
  if (!fitsSocket(socket)) throw new Error(`${socket} is longer than the path of a socket may be`)
  rmSync(staging, { recursive: true, force: true })
  mkdirSync(staging, { mode: 0o700 })
  try {
    await publishSocket(server, join(staging, 's'), socket)
  } finally {
    rmSync(staging, { recursive: true, force: true })
  }
  rmSync(pointer, { force: true })
  return unlessReplaced(socket, () => rmSync(socket, { force: true }))
}

const inTempDirectory: ListenAddress = async (server, { socket, pointer }, directory) => {
  const temporary = makeTempDirectory(directory)
  const there = join(temporary, 'control.sock')
  await publishSocket(server, join(temporary, 's'), there)
  rmSync(socket, { force: true })
  writeFileSync(pointer, `${there}\n`, { mode: 0o600 })
  return unlessReplaced(there, () => {
    rmSync(pointer, { force: true })
    rmSync(there, { force: true })
    rmdirSync(dirname(there))
  })
}

/**
 * Returns a function that removes the socket unless it was replaced, so that the new owner of a directory keeps its
 * own.
 */
function unlessReplaced(socket: string, remove: () => void): () => void {
  const readInode = () => statSync(socket, { bigint: true, throwIfNoEntry: false })?.ino
  const inode = readInode()
  return () => {
    // If the socket is already gone, nobody has replaced it, and `remove` still clears away the other files.
    if ((readInode() ?? inode) === inode) remove()
  }
}

/** Creates the socket where no other user has access, then moves it in place, over one left by a killed process. */
async function publishSocket(server: Server, made: string, destination: string): Promise<void> {
  rmSync(made, { force: true })
  await listening(server, made)
  chmodSync(made, 0o600)
  renameSync(made, destination)
}

async function listening(server: Server, path: string): Promise<void> {
  // Without `exclusive`, the primary of node:cluster would own the socket, and keep it after this worker's end.
  await once(server.listen({ path, exclusive: true }), 'listening')
}

function socketOn(
  server: Server,
  channels: ChannelServer,
  remove: () => void,
  { clock, limits, logger }: ControlOptions,
): ControlSocket {
  let closed: Promise<void> | undefined
  const retire = () => {
    closed ??= new Promise(resolve => {
      server.close(() => resolve())
      channels.retire()
      try {
        remove()
      } catch (error) {
        logger.warn({ error: toErrorValue(error) }, 'the control socket was not removed')
      }
    })
    return closed
  }
  return {
    retire: () => void retire(),
    async close() {
      const gone = retire()
      server.closeIdleConnections()
      const cancel = clock.after(limits.controlCloseMsMax, () => {
        server.closeAllConnections()
        channels.destroy()
      })
      await gone
      cancel()
    },
  }
}
