/** The tokens of the command line's servers, as `NAME:ROLE:SECRET`, and the hook `authorize` that checks them. */

import { hash, timingSafeEqual } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import type { Command } from 'commander'
import { toErrorValue } from '#actors/codec/codec.ts'
import { ROLES, type Role } from '#actors/contract/schema.ts'
import { SetupError } from '#actors/errors/errors.ts'
import type { AccessOptions } from '#runtime/api/http/access.ts'
import { HOW_TO_SET_TOKENS, type Listening } from '../output/local-server.ts'
import { nonEmpty } from './arguments.ts'

export interface AccessFlags {
  readonly host?: string
  /** The path of a file. */
  readonly tokens?: string
}

const SECRET_CHARS_MIN = 16

const GRANTS: Readonly<Record<Role, readonly Role[]>> = {
  view: ['view'],
  act: ['view', 'act'],
  operate: ['view', 'act', 'operate'],
  work: ['work'],
}

interface Token {
  readonly name: string
  readonly roles: readonly Role[]
  readonly digest: Buffer
}

export function withAccessOptions(command: Command): Command {
  return command
    .option(
      '--host <address>',
      'listen there instead of 127.0.0.1; beyond this machine only with tokens',
      nonEmpty,
    )
    .option(
      '--tokens <file>',
      'require tokens: lines of NAME:ROLE:SECRET; also read from PERDURE_TOKENS',
      nonEmpty,
    )
}

/**
 * Returns the host on which a server listens, and the hook that checks its tokens. Without tokens, the hook allows
 * whatever `serveLocally` lets through.
 * @throws SetupError for invalid tokens, and for a host beyond this machine without any
 */
export function listeningOf(
  { host, tokens: file }: AccessFlags,
  env = process.env.PERDURE_TOKENS,
): Listening {
  const tokens = [
    ...(env === undefined ? [] : tokensIn(env, 'PERDURE_TOKENS')),
    ...(file === undefined ? [] : tokensIn(contentOf(file), file)),
  ]
  const repeated = tokens.find(
    (token, index) => tokens.findIndex(other => other.digest.equals(token.digest)) < index,
  )
  if (repeated !== undefined)
    refuse(`the token of '${repeated.name}' has the secret of another: give each its own`)
  if (tokens.length > 0) return { host, hasTokens: true, authorize: authorizing(tokens) }
  if (host !== undefined && !/^(localhost|127(\.\d{1,3}){3}|::1)$/.test(host))
    refuse(`--host ${host} would let other machines read, change and erase every actor: ${HOW_TO_SET_TOKENS}`)
  return { host, hasTokens: false, authorize: () => true }
}

function authorizing(tokens: readonly Token[]): AccessOptions['authorize'] {
  return ({ headers }: IncomingMessage, { role }) => {
    const given = digestOf(/^Bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1] ?? '')
    // All digests have the same length, and all are compared, so the time taken says nothing about a secret.
    const [token] = tokens.filter(({ digest }) => timingSafeEqual(digest, given))
    // The hook returns undefined for an unknown caller (401), false for a missing role (403), and else the caller's
    // name.
    return token === undefined ? undefined : token.roles.includes(role) && token.name
  }
}

function contentOf(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch (error) {
    return refuse(`--tokens: cannot read ${file} (${toErrorValue(error).code})`)
  }
}

/**
 * Parses a list of tokens. An error names a token only by its number, since any part of a malformed token may be the
 * secret.
 */
function tokensIn(text: string, source: string): Token[] {
  const written = text
    .replace(/^\s*#.*$/gm, '')
    .split(/[\s,]+/)
    .filter(part => part !== '')
  if (written.length === 0)
    refuse(`${source} has no token: write NAME:ROLE:SECRET, or remove it to allow local requests`)
  return written.map((part, index) => {
    const what = `token ${index + 1} of ${source}`
    const [, name, roles = '', secret = ''] = /^([^:]+):([^:]+):([!-~]+)$/.exec(part) ?? []
    if (name === undefined)
      refuse(`${what}: expected NAME:ROLE:SECRET, with a secret of printable ASCII characters`)
    const granted = roles
      .split('+')
      .flatMap(role =>
        Object.hasOwn(GRANTS, role)
          ? GRANTS[role as Role]
          : refuse(
              `${what}: expected one of the roles ${ROLES.join(', ')} after the name, or several joined by '+'`,
            ),
      )
    if (secret.length < SECRET_CHARS_MIN)
      refuse(
        `${what}: its secret has ${secret.length} characters, but needs ${SECRET_CHARS_MIN}: make one with 'openssl rand -hex 24'`,
      )
    return { name, roles: granted, digest: digestOf(secret) }
  })
}

function digestOf(secret: string): Buffer {
  return Buffer.from(hash('sha256', secret, 'hex'))
}

function refuse(message: string): never {
  throw new SetupError('InvalidDefinition', message)
}
