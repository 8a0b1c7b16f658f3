/**
 * Adds Node.js 20 to the `engines` of the lock file's packages that ask for 22. Otherwise `npm ci` prints five lines of
 * EBADENGINE for each, and npm can turn those off only together with all other warnings. CI shows that the build, the demo
 * and the quick tests work on Node.js 20; lint does not. The lock file is not published, so this concerns only a checkout.
 */
import { readFileSync, writeFileSync } from 'node:fs'

const file = new URL('../package-lock.json', import.meta.url)
const before = readFileSync(file, 'utf8')
const lock = JSON.parse(before)
// An optional package's range decides whether npm installs it.
for (const { engines, optional } of Object.values(lock.packages))
  if (!optional && /^[>=^ ]*22\b/.test(engines?.node ?? '')) engines.node = `^20.19.0 || ${engines.node}`
const after = `${JSON.stringify(lock, undefined, 2)}\n`
if (after !== before) writeFileSync(file, after)
