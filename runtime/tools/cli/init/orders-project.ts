/** Writes a new project with the order service. */
import { lstatSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { SetupError } from '#actors/errors/errors.js'
import { collectWithoutSource, collectWithSource } from './orders-files.js'

/** @throws SetupError `DirectoryNotEmpty` or `DirectoryUnwritable`, before anything is written */
export function writeOrdersProject(directory: string, { source } = { source: true }): void {
  if (statSync(directory, { throwIfNoEntry: false })?.isFile())
    throw new SetupError('DirectoryUnwritable', `'${directory}' is a file: name a new directory`)
  const files = source ? collectWithSource() : collectWithoutSource()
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
