import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'

/** Runs a test of a workflow that sleeps for a week, as a program of its own. */
function run(ending: string, options = ''): Promise<{ stdout: string; stderr: string }> {
  const program = `
    import { defineWorkflow } from 'perdure'
    import { createTestRuntime } from 'perdure/testing'
    const trial = defineWorkflow({ type: 'trial', version: '1', *run({ sleep }) { yield* sleep('7d'); return 'over' } })
    const runtime = await createTestRuntime({ actors: [trial], ${options} })
    const actor = runtime.actor(trial, 't-1')
    await actor.start()
    ${ending}`
  const args = ['--input-type=module', '--eval', program]
  return promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })
}

test('a wait that needs the clock to move is explained before Node exits, and can still end', async () => {
  const { stdout, stderr } = await run(`
    process.once('beforeExit', () => runtime.advance('7d'))
    console.log(await actor.output({ timeoutMs: '8d' }))
    await runtime.stop()`)
  assert.match(stderr, /trial\/t-1.*2026-01-08.*its clock stands still.*advance/)
  assert.equal(stdout, 'over\n')
})

test('it is also explained after a crash, and to a logger of the test', async () => {
  const { stdout, stderr } = await run(
    `
    actor.output().catch(() => {})
    await runtime.crash()
    process.once('beforeExit', () => runtime.stop())`,
    'logger: { warn: console.log, error() {} }',
  )
  assert.match(stdout, /its clock stands still/)
  assert.match(stderr, /its clock stands still/)
})

test('a wait that has ended leaves no timer, and one after the stop is refused', async () => {
  const { stdout } = await run(`
    await Promise.all([actor.output({ timeoutMs: '8d' }), runtime.advance('7d')])
    await runtime.stop()
    console.log(process.getActiveResourcesInfo().includes('Timeout'))
    await actor.output().catch(error => console.log(error.code))`)
  assert.equal(stdout, 'false\nUnavailable\n')
})
