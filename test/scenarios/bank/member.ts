/** A member of the bank's cluster, on the build of Perdure that it is given. A file marks each service that is down. */
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type * as Perdure from '#runtime/index.ts'
import { type Build, bankOf } from './actors.ts'

export interface Setting {
  /** URL of the package's main module. */
  readonly perdure: string
  readonly build: Build
  readonly tickMs: number
  readonly servers: string
  readonly directory: string
  readonly name: string
}

const setting: Setting = JSON.parse(process.argv[2]!)
const { build, tickMs, servers, directory, name } = setting
const perdure: typeof Perdure = await import(setting.perdure)
const xstate = createRequire(setting.perdure)('xstate')
const bank = bankOf(perdure, xstate, build, {
  tickMs,
  isDown: service => existsSync(join(directory, service)),
})
const runtime = await perdure.createRuntime({
  actors: Object.values(bank),
  path: join(directory, name),
  cluster: { servers, shards: 4 },
  // A cluster would refuse the build that moves a `sends`.
  acceptBrokenRuns: build.move !== undefined,
  logger: { warn() {}, error() {} },
})
process.on('SIGTERM', () => void runtime.stop().then(() => process.exit()))
console.log('ready')
