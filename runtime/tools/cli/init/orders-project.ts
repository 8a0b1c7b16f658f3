/** Makes a project of the package's `examples/orders`. The files of its folder `project` go to the top. */
import { lstatSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { SetupError } from '#actors/errors/errors.js'
import { packageVersion } from '#runtime/core/util/package-version.js'
import { type Files, pack, readOwnPackage } from './own-package.js'

const SOURCE = 'examples/orders/'
/** The package has these without their dot, since npm would obey a `.gitignore` instead of packing it. */
const DOTFILES = ['dockerignore', 'env.example', 'gitignore']

/** @throws SetupError `DirectoryNotEmpty` or `DirectoryUnwritable`, before anything is written */
export function writeOrdersProject(directory: string): void {
  if (statSync(directory, { throwIfNoEntry: false })?.isFile())
    throw new SetupError('DirectoryUnwritable', `'${directory}' is a file: name a new directory`)
  const files = collectFiles()
  const names = new Set([...files.keys()].map(path => path.split('/')[0]!))
  const taken = [...names].filter(name => lstatSync(join(directory, name), { throwIfNoEntry: false }))
  if (taken.length > 0)
    throw new SetupError(
      'DirectoryNotEmpty',
      `'${directory}' already has ${taken.sort().join(', ')}, so nothing was written: name a new directory`,
    )
  for (const [path, data] of files) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), data, { flag: 'wx' })
  }
}

function collectFiles(): Files {
  const own = readOwnPackage()
  const tarball = `perdure-${packageVersion()}.tgz`
  const files: Files = new Map([[tarball, pack(own)]])
  for (const [path, data] of own) {
    // That README is a page of the manual, with links into the package.
    if (!path.startsWith(SOURCE) || path === `${SOURCE}README.md`) continue
    const name = path.slice(SOURCE.length).replace(/^project\//, '')
    files.set(DOTFILES.includes(name) ? `.${name}` : name, data)
  }
  const manifest = JSON.parse(String(files.get('package.json')))
  manifest.dependencies.perdure = `file:${tarball}`
  return files.set('package.json', Buffer.from(`${JSON.stringify(manifest, undefined, 2)}\n`))
}
