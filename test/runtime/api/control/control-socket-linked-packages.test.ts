/** pnpm and workspaces link their packages. These tests meet the bug described in journal/files/sockets.ts only on Node.js 20, 22 and early 24. */
import assert from 'node:assert/strict'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.js'
import { openControlSocket } from '#runtime/api/control/control-socket.js'
import { SystemClock } from '#runtime/core/util/system-clock.js'
import { createRuntime, defineWorkflow } from '#runtime/index.js'
import { temporaryDirectory } from '#test/support/journal-files.js'

const idle = defineWorkflow({ type: 'idle', version: '1', *run() {} })

/** Each check uses a new link, since Node caches what it has resolved. */
function project(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const root = realpathSync(path)
  const main = join(root, 'package', 'index.js')
  mkdirSync(join(root, 'package'))
  writeFileSync(main, '')
  const assertFollowsLink = (moment: string) => {
    symlinkSync(join(root, 'package'), join(root, moment), 'junction')
    assert.equal(createRequire(main).resolve(`../${moment}/index.js`), main)
  }
  assertFollowsLink('before')
  return { root, assertFollowsLink }
}

for (const [place, folder] of [
  ['in the data directory', 'data'],
  ['in a temporary directory', 'long'.repeat(30)],
] as const) {
  test(`the host finds linked packages after a runtime starts and stops, with its socket ${place}`, async t => {
    const { root, assertFollowsLink } = project(t)
    const runtime = await createRuntime({ actors: [idle], path: join(root, folder) })
    try {
      assertFollowsLink('started')
    } finally {
      await runtime.stop()
    }
    assertFollowsLink('stopped')
  })

  test(`the host finds linked packages during a shutdown, once the socket ${place} is removed`, async t => {
    const { root, assertFollowsLink } = project(t)
    const directory = join(root, folder)
    mkdirSync(directory)
    const control = await openControlSocket({
      directory,
      handler: () => {},
      api: { poll: async () => [], report: async () => [] },
      clock: new SystemClock(),
      limits: limitsWith({}),
      logger: { warn: assert.fail, error: assert.fail },
    })
    await control.close()
    assertFollowsLink('removed')
  })
}
