import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '#test/support/journal-files.ts'

/** It fakes what Vitest does by default. The timer of the second run shows that the runtime follows the fake clock. */
const WITH_FAKE_TIMERS = `
  import fakeTimers from '@sinonjs/fake-timers'
  const [when, path] = process.argv.slice(1)
  const install = () => fakeTimers.install({ now: Date.now(), toNotFake: ['nextTick', 'queueMicrotask'] })
  let clock = when === 'before' ? install() : undefined
  const { createRuntime, defineWorkflow, sleep, step } = await import('perdure')
  clock ??= install()
  const greeting = defineWorkflow({
    type: 'greeting',
    version: '1',
    *run(_, { name, delayMs }) {
      if (delayMs) yield* sleep(delayMs)
      return yield* step('greet', async () => 'Hello, ' + name)
    },
  })
  const runtime = await createRuntime({ actors: [greeting], path, logger: { warn() {}, error() {} } })
  const [now, later] = [runtime.actor(greeting, 'now'), runtime.actor(greeting, 'later')]
  await now.start({ name: 'Ann' })
  console.log(await now.output())
  await later.start({ name: 'Bob', delayMs: 2_000 })
  await clock.tickAsync(2_000)
  console.log(await later.output())
  await runtime.stop()`

for (const when of ['before', 'after'])
  test(`createRuntime applies commands under fake timers that are installed ${when} it is imported`, async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const args = ['--input-type=module', '--eval', WITH_FAKE_TIMERS, when, path]
    const options = { cwd: import.meta.dirname, signal: t.signal }
    const { stdout } = await promisify(execFile)(process.execPath, args, options)
    assert.equal(stdout, 'Hello, Ann\nHello, Bob\n')
  })
