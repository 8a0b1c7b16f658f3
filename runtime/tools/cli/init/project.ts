/** What the projects of all templates share: their manifest, their copy of Perdure, and how they are written. */
import { lstatSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import { packageVersion } from '#runtime/core/util/package-version.ts'
import { type Files, pack } from './own-package.ts'

export interface Manifest {
  version?: string
  packageManager?: string
  engines?: Record<string, string>
  scripts: Record<string, string>
  dependencies: Record<string, string>
  /**
   * With a lock file, npm runs node-gyp even for the prebuilt better-sqlite3, which needs Python and make. So the
   * template denies that package's scripts.
   */
  allowScripts?: Record<string, boolean>
}

/**
 * The names of a project's dotfiles as the package has them, without their dot. npm would obey a `.gitignore` instead
 * of packing it.
 */
const DOTFILES = ['dockerignore', 'env.example', 'gitignore']

export function nameInProject(name: string): string {
  return DOTFILES.includes(name) ? `.${name}` : name
}

/** Packs Perdure's own files into the project, and makes the project's manifest depend on that tarball. */
export function addPerdure(project: Files, own: Files): Files {
  const tarball = `perdure-${packageVersion()}.tgz`
  const manifest = parseManifest(project.get('package.json')!)
  manifest.dependencies.perdure = `file:${tarball}`
  return project.set(tarball, pack(own)).set('package.json', formatManifest(manifest))
}

/** Parses a `package.json`. Like npm, it accepts a byte order mark. */
export function parseManifest(data: Buffer): Manifest {
  return JSON.parse(new TextDecoder().decode(data))
}

export function formatManifest(manifest: object): Buffer {
  return Buffer.from(`${JSON.stringify(manifest, undefined, 2)}\n`)
}

/**
 * Writes the files of a new project into the directory.
 * @throws SetupError `DirectoryNotEmpty` or `DirectoryUnwritable`, before anything is written
 */
export function writeProject(directory: string, files: Files): void {
  if (statSync(directory, { throwIfNoEntry: false })?.isFile())
    throw new SetupError('DirectoryUnwritable', `'${directory}' is a file: name a new directory`)
  const names = new Set([...files.keys()].map(path => path.split('/')[0]!))
  const taken = [...names].filter(name => lstatSync(join(directory, name), { throwIfNoEntry: false }))
  if (taken.length > 0)
    throw new SetupError(
      'DirectoryNotEmpty',
      `'${directory}' already has ${taken.sort().join(', ')}, so nothing was written: name a new directory`,
    )
  for (const [path, data] of files) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), data, { flag: 'wx', mode: path === '.env' ? 0o600 : 0o666 })
  }
}
