/** Reads the files with a NATS user's credentials. They may be renewed while the process runs. */
import { readFileSync } from 'node:fs'
import {
  type Authenticator,
  credsAuthenticator,
  type NatsConnection,
  nkeyAuthenticator,
  PermissionViolationError,
} from '@nats-io/transport-node'
import { SetupError } from '#actors/errors/errors.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { repeat } from '#actors/ports/timers.ts'
import { messageOf } from './message-of.ts'
import { isSubscriptionLimit } from './subscription-limit.ts'

export interface CredentialFiles {
  readonly credentialsFile?: string | undefined
  readonly nkeySeed?: string | undefined
}

const CHECK_MS = 60_000

/**
 * Returns an authenticator that reads the credentials again for each dial, or undefined if the options name none.
 * @throws SetupError `ClusterRefused` when they cannot be read now
 */
export function authenticatorOf(files: CredentialFiles): Authenticator | undefined {
  const first = readCredentials(files)
  if (first === undefined) return undefined
  // The NATS client parses the text only when it logs in.
  first()
  let last = first
  return nonce => {
    try {
      const next = readCredentials(files) ?? last
      const login = next(nonce)
      last = next
      return login
    } catch {
      // The file may be half written, and an error here would close the connection for good. So the last good
      // credentials are used. If the server refuses them, that is reported as a problem of the connection.
      return last(nonce)
    }
  }
}

/** Returns why the credentials cannot be read now, with the file's path. */
export function whyUnreadable(files: CredentialFiles): string | undefined {
  try {
    readCredentials(files)?.()
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

/**
 * Logs once when the credentials have become unreadable. Otherwise a failed renewal would show only when the old
 * credentials expire. Returns a function that stops the checks.
 */
export function logUnreadableCredentials(
  files: CredentialFiles,
  clock: Clock,
  logger: { error(fields: object, message: string): void },
): () => void {
  if (files.credentialsFile === undefined && files.nkeySeed === undefined) return () => {}
  let wasReadable = true
  return repeat(clock, CHECK_MS, async () => {
    const why = whyUnreadable(files)
    if (why !== undefined && wasReadable)
      logger.error({}, `${why}. Repair the file before the credentials in use expire`)
    wasReadable = why === undefined
  })
}

/**
 * A user's permissions and limits are part of its JWT, which a server reads only at a login. So when the server refuses
 * something, and the file has another JWT by then, this logs in again.
 */
export async function reconnectWithCorrectedJwt(nc: NatsConnection, files: CredentialFiles): Promise<void> {
  let jwtInUse = jwtIn(files)
  for await (const status of nc.status()) {
    if (status.type === 'reconnecting') jwtInUse = jwtIn(files) ?? jwtInUse
    if (status.type !== 'error') continue
    if (!(status.error instanceof PermissionViolationError || isSubscriptionLimit(status.error))) continue
    const jwt = jwtIn(files)
    if (jwt === undefined || jwt === jwtInUse) continue
    jwtInUse = jwt
    nc.reconnect().catch(() => {})
  }
}

/** Undefined if the options name no file with a JWT, or the file cannot be read now. */
function jwtIn({ credentialsFile }: CredentialFiles): string | undefined {
  try {
    const login = readCredentials({ credentialsFile })?.()
    return login !== undefined && 'jwt' in login ? login.jwt : undefined
  } catch {
    return undefined
  }
}

function readCredentials({ credentialsFile, nkeySeed }: CredentialFiles): Authenticator | undefined {
  if (credentialsFile !== undefined) return readFile('credentials file', credentialsFile, credsAuthenticator)
  if (nkeySeed === undefined) return undefined
  if (/^S[A-Z2-7]{57}$/.test(nkeySeed)) return nkeyAuthenticator(Buffer.from(nkeySeed))
  return readFile('nkey seed', nkeySeed, text => {
    const seed = /^S[A-Z2-7]{57}/m.exec(text.toString())?.[0]
    if (seed === undefined) throw new Error('the file does not contain a seed')
    return nkeyAuthenticator(Buffer.from(seed))
  })
}

/** The errors of this function, and those of the authenticator that it returns, name the file. */
function readFile(what: string, path: string, parse: (text: Buffer) => Authenticator): Authenticator {
  const namingFile = <Result>(work: () => Result): Result => {
    try {
      return work()
    } catch (error) {
      const message = `${what}: cannot read ${path}: ${messageOf(error)}`
      throw new SetupError('ClusterRefused', message, { path }, error)
    }
  }
  const authenticator = namingFile(() => parse(Buffer.from(plainText(readFileSync(path)))))
  return nonce => namingFile(() => authenticator(nonce))
}

/** Undoes what editors do to a file. The NATS client needs UTF-8, and a plain line feed at the end of every line. */
function plainText(bytes: Buffer): string {
  // Credentials are ASCII, so UTF-16 differs from UTF-8 only by its zero bytes and its byte order mark.
  const text = bytes.toString().replace(/[\0\ufeff\ufffd]/g, '')
  const lines = text.split(/[\r\n]/).map(line => line.trim())
  return `${lines.filter(line => line !== '').join('\n')}\n`
}
