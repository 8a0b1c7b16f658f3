/**
 * `npm run release:archive` writes `stored.tar.gz` into the folder of the package's version. It holds what `begin` of
 * that folder's begin.ts leaves on each kind of host, and what `storeOrders` of its orders.ts leaves.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { root } from '#test/support/root.ts'
import { RELEASED, readJson } from './archives.ts'
import { HOST_KINDS, type Host, runOnHost } from './hosts.ts'

const manifest = readJson<{ version: string }>(join(root, 'package.json'))
const version = manifest.version.split('.', 2).join('.')
const folder = join(RELEASED, version)
const archive = join(folder, 'stored.tar.gz')
const hasFile = (name: string) => existsSync(join(folder, name))

if (existsSync(archive))
  refuse(
    `${archive} exists. Set the new version first, or delete the file if ${version} is not yet released.`,
  )
if (!hasFile('begin.ts') && !hasFile('orders.ts')) refuse(`${folder} needs a begin.ts or an orders.ts.`)

const { path: directory, remove } = temporaryDirectory()
try {
  if (hasFile('begin.ts')) for (const kind of HOST_KINDS) await runOnHost(kind, directory, beginAndKill)
  if (hasFile('orders.ts')) await storeOrders()
  execFileSync('tar', [
    '-czf',
    archive,
    '--numeric-owner',
    '--exclude=*.sock',
    '--exclude=*.csv',
    '--exclude=*.html',
    '-C',
    directory,
    '.',
  ])
  console.log(`Wrote ${archive}`)
} finally {
  remove()
}

async function beginAndKill(host: Host): Promise<void> {
  const program = fileURLToPath(new URL('./begin-program.ts', import.meta.url))
  const { signal } = spawnSync(process.execPath, [program, version, JSON.stringify(host)], {
    stdio: 'inherit',
  })
  if (signal !== 'SIGKILL') throw new Error(`${version}/begin.ts has failed, so no archive was written`)
}

async function storeOrders(): Promise<void> {
  const program = await import(`./${version}/orders.ts`)
  await program.storeOrders(directory)
  // This file has the service's command line, with local paths.
  const holder = join(directory, 'orders/holder.json')
  writeFileSync(holder, JSON.stringify({ ...readJson(holder), program: 'node main.js' }))
}

function refuse(message: string): never {
  console.error(message)
  process.exit(1)
}
