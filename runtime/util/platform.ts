/** Refuses a process in which a runtime would crash, or could not keep its promises. */
import { createRequire } from 'node:module'
import { SetupError } from '../../actors/errors/errors.js'
import { here } from '../../actors/util/here.js'

/** What better-sqlite3 is built for from version 13 on. An older Node.js crashes when it loads the module. */
const NODE_API = 10

/** @throws SetupError `Unsupported` */
export function assertSupportedPlatform(): void {
  if (Reflect.get(process, 'permission') !== undefined)
    throw new SetupError(
      'Unsupported',
      "a runtime cannot run under Node's --permission, which forbids fsync: start this process without it, or run the runtime in another process and connect to it",
    )
  if (Number(process.versions.napi) < NODE_API && sqliteMajor() >= 13)
    throw new SetupError(
      'Unsupported',
      `the installed better-sqlite3 needs Node.js 22.14 or later (23.6 in version 23), and this is ${process.version}: upgrade Node.js, or run npm install better-sqlite3@12`,
    )
}

/** Zero if the package is missing, which has an error of its own. */
function sqliteMajor(): number {
  try {
    return Number.parseInt(createRequire(here)('better-sqlite3/package.json').version, 10)
  } catch {
    return 0
  }
}
