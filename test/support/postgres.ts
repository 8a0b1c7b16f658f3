/** A real PostgreSQL server for tests, on a free port of 127.0.0.1. It ends with the test process, even if that is killed. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import pg from 'pg'
import { mintLastingId } from '#runtime/core/util/command-id.ts'
import { findPostgres } from './programs.ts'

/** PostgreSQL does not run as root, so root runs it as `nobody`. */
const USER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined
const LOCAL = ['listen_addresses=127.0.0.1', 'unix_socket_directories=']
const CHEAP = ['fsync=off', 'shared_buffers=16MB']
/** Runs the server until it ends or stdin closes. */
const SUPERVISOR =
  'exec 3<&0; "$@" & server=$!; (read _ <&3; kill -QUIT $server) 2>&- & wait $server; kill $!'
const PORTS_TRIED_MAX = 5

export interface PostgresServer {
  readonly url: string
  /** The variables with which `new pg.Pool()` finds it. */
  readonly env: Readonly<Record<string, string>>
  /** Ends with the server. */
  readonly pool: pg.Pool
  stop(): Promise<void>
}

/** @param settings what differs from the defaults of PostgreSQL */
export async function startPostgres(settings: readonly string[] = CHEAP): Promise<PostgresServer> {
  const programs = findPostgres()
  if (programs === undefined) throw new Error('PostgreSQL is missing: run npm run test:install')
  const cwd = mkdtempSync(join(tmpdir(), 'perdure-postgres-'))
  const password = mintLastingId()
  writeFileSync(join(cwd, 'password'), password)
  if (USER) for (const path of [cwd, join(cwd, 'password')]) chownSync(path, USER.uid, USER.gid)
  const options = '-D data -U test -A password --pwfile password -E UTF8 --no-locale --no-sync'.split(' ')
  await promisify(execFile)(join(programs, 'initdb'), options, { cwd, ...USER })
  const { port, stop } = await serve(
    join(programs, 'postgres'),
    cwd,
    [...LOCAL, ...settings],
    PORTS_TRIED_MAX,
  )
  const url = `postgres://test:${password}@127.0.0.1:${port}/postgres`
  const pool = new pg.Pool({ connectionString: url }).on('error', () => {})
  return {
    url,
    env: {
      PGHOST: '127.0.0.1',
      PGPORT: `${port}`,
      PGUSER: 'test',
      PGPASSWORD: password,
      PGDATABASE: 'postgres',
    },
    pool,
    async stop() {
      void pool.end()
      await stop()
      rmSync(cwd, { recursive: true, force: true })
    },
  }
}

/** Commits what `work` does, or rolls it back if that throws. */
export async function inTransaction<Result>(
  pool: pg.Pool,
  work: (client: pg.PoolClient) => Promise<Result>,
): Promise<Result> {
  const client = await pool.connect()
  try {
    await client.query('BEGIN')
    const result = await work(client)
    await client.query('COMMIT')
    return result
  } catch (error) {
    await client.query('ROLLBACK')
    throw error
  } finally {
    client.release()
  }
}

async function serve(
  program: string,
  cwd: string,
  settings: readonly string[],
  triesLeft: number,
): Promise<{ port: number; stop(): Promise<void> }> {
  const port = await freePort()
  const command = [program, '-D', 'data', '-p', `${port}`, ...settings.map(setting => `--${setting}`)]
  const server = spawn('sh', ['-c', SUPERVISOR, 'sh', ...command], {
    cwd,
    ...USER,
    stdio: ['pipe', 'ignore', 'pipe'],
  })
  const exit = once(server, 'exit')
  const log: string[] = []
  const isReady = await new Promise<boolean>(resolve =>
    createInterface({ input: server.stderr })
      .on('line', line => (line.includes('ready to accept connections') ? resolve(true) : log.push(line)))
      .on('close', () => resolve(false)),
  )
  const stop = async () => {
    server.stdin.destroy()
    await exit
  }
  if (isReady) return { port, stop }
  // Another process may have taken the port.
  if (triesLeft > 1) return serve(program, cwd, settings, triesLeft - 1)
  throw new Error(`PostgreSQL did not start:\n${log.join('\n')}`)
}

async function freePort(): Promise<number> {
  const probe = createServer().listen(0, '127.0.0.1')
  await once(probe, 'listening')
  const { port } = probe.address() as AddressInfo
  await once(probe.close(), 'close')
  return port
}
