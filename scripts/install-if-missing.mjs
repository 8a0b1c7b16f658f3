/** Lets `npm start` and `npm test` work in a new clone. A checkout that has `node_modules` is left as it is. */
import { spawnSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'

// With NODE_ENV=production, npm would leave out the build tools.
const INSTALL = 'npm ci --include=dev'

// npm only warns if the field `engines` is not met.
if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(`Perdure needs Node.js 26 or later, but this is ${process.versions.node}.`)
  process.exit(1)
}

// npm runs its scripts in the root of the project.
if (!existsSync('node_modules')) {
  console.log(`The packages are not installed yet, so '${INSTALL}' runs first.`)
  // Ctrl+C ends npm too. This script must outlive npm, to clean up.
  process.on('SIGINT', () => {})
  // On Windows, only a shell can start npm.
  process.exitCode = spawnSync(INSTALL, { shell: true, stdio: 'inherit' }).status ?? 1
  // The next command would take the remains of a failed installation for a complete one.
  if (process.exitCode !== 0) rmSync('node_modules', { recursive: true, force: true, maxRetries: 3 })
}
