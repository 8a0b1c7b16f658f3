/** What a runtime does in production with a data directory in memory. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { createRuntime, defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'

const job = defineWorkflow({ type: 'job', version: '1', *run() {} })

describe('a data directory in memory', { skip: process.platform !== 'linux' && 'needs /dev/shm' }, () => {
  const { env } = process
  let parent = ''
  const path = () => join(parent, 'data')
  const start = (options?: Partial<RuntimeOptions>) =>
    createRuntime({ actors: [job], path: path(), ...options })
  const assertRuns = async (options?: Partial<RuntimeOptions>) => {
    await using runtime = await start(options)
    await runtime.actor(job, 'a').start()
    assert.ok(existsSync(join(path(), 'journal.db')))
  }

  beforeEach(() => {
    parent = mkdtempSync('/dev/shm/perdure-')
    process.env = { ...env, NODE_ENV: 'production', PERDURE_ACCEPT_EPHEMERAL: undefined }
  })
  afterEach(() => {
    process.env = env
    rmSync(parent, { recursive: true, force: true })
  })

  it('is refused in production, before anything is created', async () => {
    for (const ifHeld of ['fail', 'take', 'share'] as const)
      await assert.rejects(start({ ifHeld }), {
        code: 'InvalidDefinition',
        message:
          /data is in memory.*mount a volume there, or run a cluster.*acceptEphemeral.*PERDURE_ACCEPT_EPHEMERAL/,
      })
    assert.ok(!existsSync(path()))
  })

  it('is accepted with the option', () => assertRuns({ acceptEphemeral: true }))

  it('is accepted with the variable, unless the option is false', async () => {
    process.env.PERDURE_ACCEPT_EPHEMERAL = 'true'
    await assert.rejects(start({ acceptEphemeral: false }), /is in memory/)
    await assertRuns()
  })

  it('is accepted outside production', async () => {
    process.env.NODE_ENV = 'staging'
    await assertRuns()
  })

  it('is accepted with Litestream', async () => {
    // The start gets as far as running the program.
    const litestream = { replica: `file://${parent}/replica`, program: join(parent, 'missing') }
    await assert.rejects(start({ litestream }), /cannot run Litestream/)
    await assertRuns({ aroundCompaction: rewrite => rewrite() })
  })
})
