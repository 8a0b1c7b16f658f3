/**
 * Authentication for a nats-server: configuration lines and the matching client credentials, for user and password,
 * token, nkey, account users, and a credentials file (operator JWTs).
 */
import { createHash } from 'node:crypto'
import { nkeys } from '@nats-io/transport-node'
import type { Permissions } from '#cluster/connection/permissions.ts'

type KeyPair = ReturnType<typeof nkeys.createUser>

export const userAndPassword = (user: string, pass: string): string =>
  `authorization { user: "${user}", password: "${pass}" }`

export const token = (text: string): string => `authorization { token: "${text}" }`

export interface NkeyUser {
  readonly config: string
  readonly seed: Uint8Array
}

export function nkeyUser(): NkeyUser {
  const user = nkeys.createUser()
  const config = `authorization { users: [ { nkey: ${user.getPublicKey()} } ] }`
  return { config, seed: user.getSeed() }
}

/** Users by account; each account has JetStream. A user's password is its name. */
export function accounts(users: Readonly<Record<string, readonly string[]>>): string {
  const blocks = Object.entries(users).map(
    ([account, names]) =>
      `  ${account} { jetstream: enabled, users: [ ${names.map(name => `{ user: "${name}", password: "${name}" }`).join(', ')} ] }`,
  )
  return `accounts {\n${blocks.join('\n')}\n}`
}

export interface OperatorUser {
  readonly config: string
  /** The contents of a `.creds` file. */
  readonly creds: string
  /** Returns another `.creds` file of the user. `expiresAt` is in seconds since 1970, `subs` limits subscriptions. */
  issue(options?: { permissions?: Permissions; expiresAt?: number; subs?: number }): string
}

/**
 * One operator, one account with JetStream, one user of it. The user's JWT is as long as those of `nsc`.
 * @param accountLimits by their names in an account's JWT, such as `subs` and `consumer`
 */
export function operatorUser(accountLimits: Record<string, number> = {}): OperatorUser {
  const [operator, system] = [nkeys.createOperator(), nkeys.createAccount()]
  const [account, signingKey, user] = [nkeys.createAccount(), nkeys.createAccount(), nkeys.createUser()]
  const limits = {
    subs: -1,
    conn: -1,
    data: -1,
    payload: -1,
    imports: -1,
    exports: -1,
    wildcards: true,
    leaf: -1,
  }
  const storage = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 }
  const operatorJwt = jwt(operator, operator, 'operator', { system_account: system.getPublicKey() })
  const accountJwt = jwt(operator, account, 'account', {
    limits: { ...limits, ...storage, ...accountLimits },
    signing_keys: [signingKey.getPublicKey()],
  })
  const systemJwt = jwt(operator, system, 'account', { limits })
  // On a busy machine, a login can take longer than the servers' default of 2 s.
  const config = `operator: ${operatorJwt}
authorization { timeout: 20 }
resolver: MEMORY
resolver_preload: {
  ${account.getPublicKey()}: ${accountJwt}
  ${system.getPublicKey()}: ${systemJwt}
}`
  const issue: OperatorUser['issue'] = ({ permissions, expiresAt, subs = -1 } = {}) => {
    const allowed = { pub: { allow: permissions?.publish }, sub: { allow: permissions?.subscribe } }
    const facts = { ...allowed, subs, data: -1, payload: -1, issuer_account: account.getPublicKey() }
    const userJwt = jwt(signingKey, user, 'user', facts, { name: 'orders-production', exp: expiresAt })
    return credsFile(userJwt, new TextDecoder().decode(user.getSeed()))
  }
  return { config, creds: issue(), issue }
}

function jwt(
  issuer: KeyPair,
  subject: KeyPair,
  type: string,
  facts: Readonly<Record<string, unknown>>,
  moreClaims: object = {},
): string {
  const claims = {
    ...moreClaims,
    iat: Math.floor(Date.now() / 1000),
    iss: issuer.getPublicKey(),
    sub: subject.getPublicKey(),
    nats: { ...facts, type, version: 2 },
  }
  const jti = createHash('sha256').update(JSON.stringify(claims)).digest('hex')
  const signed = [
    { typ: 'JWT', alg: 'ed25519-nkey' },
    { jti, ...claims },
  ]
    .map(base64url)
    .join('.')
  return `${signed}.${Buffer.from(issuer.sign(new TextEncoder().encode(signed))).toString('base64url')}`
}

function base64url(value: object): string {
  // NATS's tools are written in Go, whose JSON escapes this character.
  return Buffer.from(JSON.stringify(value).replaceAll('>', '\\u003e')).toString('base64url')
}

function credsFile(userJwt: string, seed: string): string {
  const block = (name: string, text: string) => `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n`
  return `${block('NATS USER JWT', userJwt)}\n${block('USER NKEY SEED', seed)}`
}
