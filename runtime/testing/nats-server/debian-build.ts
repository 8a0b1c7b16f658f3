/**
 * Downloads the newest Debian build of nats-server from the mirror that this machine's apt uses. apt's state is kept in
 * a separate folder, and apt verifies signatures with its trusted keys.
 */
import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UnavailableError } from '../../../actors/errors.js'
import { run } from './programs.js'

const SUITE = 'sid'
const mirrorsMax = 3

/**
 * Downloads into `folder` and returns the binary's path.
 * @throws if apt is missing or no mirror has the package.
 */
export async function fetchDebianBuild(folder: string): Promise<string> {
  const sites = await mirrors()
  let last: unknown
  for (const [index, mirror] of sites.slice(0, mirrorsMax).entries()) {
    try {
      return await fromMirror(mirror, join(folder, `apt-${index}`))
    } catch (error) {
      last = error
    }
  }
  // Mirror names may be private, so they are kept out of messages.
  throw new UnavailableError(`${sites.length} mirrors of apt tried: ${aptError(last)}`)
}

async function mirrors(): Promise<string[]> {
  const format = '$(SITE)\t$(CREATED_BY)'
  const lines = (await run('apt-get', ['indextargets', '--format', format])).split('\n')
  return [
    ...new Set(lines.filter(line => line.endsWith('\tPackages')).map(line => line.split('\t', 1).join())),
  ]
}

async function fromMirror(mirror: string, folder: string): Promise<string> {
  for (const name of ['lists/partial', 'cache/archives/partial', 'unpacked'])
    await mkdir(join(folder, name), { recursive: true })
  const list = join(folder, 'sources.list')
  await writeFile(list, `deb ${mirror} ${SUITE} main\n`)
  const settings = [
    `Dir::Etc::SourceList=${list}`,
    'Dir::Etc::SourceParts=/dev/null',
    `Dir::State::Lists=${join(folder, 'lists')}`,
    `Dir::Cache=${join(folder, 'cache')}`,
    'Acquire::Languages=none',
    // As root, apt would download as an unprivileged user that cannot write here.
    'APT::Sandbox::User=root',
    'APT::Update::Error-Mode=any',
  ].flatMap(setting => ['-o', setting])
  await run('apt-get', [...settings, '-qq', 'update'])
  await run('apt-get', [...settings, '-qq', 'download', 'nats-server'], folder)
  const [file] = (await readdir(folder)).filter(name => name.endsWith('.deb'))
  if (file === undefined) throw new UnavailableError('apt-get download left no package')
  await run('dpkg-deb', ['-x', join(folder, file), join(folder, 'unpacked')])
  return join(folder, 'unpacked', 'usr', 'sbin', 'nats-server')
}

function aptError(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error)
  const line = text.split('\n').find(one => one.startsWith('E: ')) ?? text.split('\n', 1).join()
  return line.replace(/\w+:\/\/\S+/g, '<mirror>').replace(/'[^']*\.[^']*'/g, '<mirror>')
}
