/**
 * Finds the control socket of a data directory, and the process that owns it. Normally the socket is `control.sock` in the directory. If that is impossible (the path is too
 * long for a socket, or the file system has none), it is in a private directory below the system's temporary one, and the file `control`
 * names it. On Windows it is a named pipe whose name derives from the directory.
 *
 * Invariant: a runtime that has started leaves only one of `control.sock` and `control`, so readers need not choose.
 */
import { hash } from 'node:crypto'
import { existsSync, lstatSync, mkdirSync, readFileSync, realpathSync } from 'node:fs'
import { hostname, platform, tmpdir, userInfo } from 'node:os'
import { join, resolve } from 'node:path'
import type { Holder } from '#journal/index.ts'

/** Longest path of a socket in bytes on all systems: macOS allows 104 with the final zero, Linux 108. */
const SOCKET_PATH_BYTES_MAX = 103

export interface ControlFiles {
  /** The socket, if it can be in the data directory. */
  readonly socket: string
  /** A private directory in which the socket is created before it is moved in place. */
  readonly staging: string
  /** The file that names the socket if it is elsewhere. */
  readonly pointer: string
}

export function controlFiles(directory: string): ControlFiles {
  const at = resolve(directory)
  return {
    socket: join(at, 'control.sock'),
    staging: join(at, '.control'),
    pointer: join(at, 'control'),
  }
}

/** Whether a path is short enough for a socket. The system would cut a longer one without an error. */
export function fitsSocket(path: string): boolean {
  return Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX
}

/** The named pipe of a directory on Windows; undefined on other systems. */
export function pipeOf(directory: string): string | undefined {
  if (platform() !== 'win32') return undefined
  // One directory has many paths there: in any case, with short names, through junctions.
  const path = existsSync(directory) ? realpathSync.native(directory) : resolve(directory)
  return `\\\\.\\pipe\\perdure-${nameOf(path.toLowerCase())}`
}

/**
 * A private directory for the socket outside the data directory; created if missing.
 * @throws Error when another user owns it or may write to it.
 */
export function makeTempDirectory(directory: string): string {
  const temporary = join(tmpdir(), `perdure-${nameOf(directory)}`)
  try {
    mkdirSync(temporary, { mode: 0o700 })
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'EEXIST') throw error
    const { uid, mode } = lstatSync(temporary)
    const isStillOwned = lstatSync(temporary).isDirectory() && uid === userInfo().uid && (mode & 0o077) === 0
    if (!isStillOwned)
      throw new Error(`${temporary} must be a directory that only this user owns and can access`)
  }
  return temporary
}

/** Where to connect; undefined when no runtime has left a socket. The runtime may have been killed since. */
export function findControl(directory: string): string | undefined {
  const pipe = pipeOf(directory)
  if (pipe !== undefined) return pipe
  const { socket, pointer } = controlFiles(directory)
  if (fitsSocket(socket) && existsSync(socket)) return socket
  try {
    return readFileSync(pointer, 'utf8').trim() || undefined
  } catch {
    return undefined
  }
}

function nameOf(directory: string): string {
  return hash('sha256', resolve(directory)).slice(0, 16)
}

/** Returns the running process that owns a data directory, or undefined if no process on this machine does. */
export function runningHolder(path: string): Holder | undefined {
  const holder = namedHolder(path)
  return holder?.host === hostname() && isAlive(holder.pid) ? holder : undefined
}

/** The host of the last owner, if that is another one and has not released the directory. */
export function otherHost(path: string): string | undefined {
  const host = namedHolder(path)?.host
  return host === hostname() ? undefined : host
}

function namedHolder(path: string): Holder | undefined {
  try {
    return JSON.parse(readFileSync(join(path, 'holder.json'), 'utf8')) as Holder
  } catch {
    // There is no such file, or it is being written.
    return undefined
  }
}

/** Whether runtimes with `ifHeld` use the directory. It has no socket while one of them hands over to another. */
export function mayChangeOwner(path: string): boolean {
  return existsSync(join(path, 'election.db'))
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    // The process exists and belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}
