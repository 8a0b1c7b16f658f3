/**
 * Completes `npm ci` in a checkout. npm also runs this when another project installs Perdure from a folder, or from a git address, which it
 * clones into its cache. That project gets a better-sqlite3 of its own, and the build needs none.
 */
import { existsSync, realpathSync } from 'node:fs'
import { join, sep } from 'node:path'
import { installMatchingSqlite } from './sqlite.mjs'

const root = join(import.meta.dirname, '..')
const { npm_config_local_prefix: project = root, npm_config_cache: cache = '' } = process.env
const [major, minor] = process.versions.node.split('.').map(Number)

// npm leaves out the native parts of the build tools on an earlier 20.x.
if (major === 20 && minor < 19) {
  console.error(
    `Building Perdure needs Node.js 20.19, 22.14 or later, but this is ${process.versions.node}. The built package also runs on 20.15.`,
  )
  process.exit(1)
}
if (isWithin(project, root) && !isWithin(root, cache)) installMatchingSqlite()

function isWithin(path, folder) {
  return existsSync(folder) && (realpathSync(path) + sep).startsWith(realpathSync(folder) + sep)
}
