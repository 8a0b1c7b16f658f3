/**
 * The builds of nodejs.org start from a snapshot that has Node's own modules compiled. Those of conda-forge and Debian
 * lack it, which costs each process a quarter of a second of CPU. For them the runner makes one.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'

const FOLDER = 'dist/compile-cache'

/** The option that starts this build of Node.js from a snapshot, or '' if it needs none or cannot make one. */
export function snapshotOption() {
  if (process.config.variables.node_use_node_snapshot !== false) return ''
  const blob = resolve(FOLDER, `node-${process.version}-${statSync(process.execPath).ino}.blob`)
  if (!existsSync(blob)) {
    mkdirSync(FOLDER, { recursive: true })
    const script = resolve(FOLDER, 'empty.cjs')
    writeFileSync(script, '')
    // Another run may be making it too.
    const own = `${blob}.${process.pid}`
    if (spawnSync(process.execPath, ['--snapshot-blob', own, '--build-snapshot', script]).status !== 0)
      return ''
    renameSync(own, blob)
  }
  return `--snapshot-blob=${JSON.stringify(blob)}`
}
