/** A command that kills its process is given up after three crashes. No other command is lost. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { bundled } from '#test/support/bundled.ts'

const program = bundled(new URL('../support/poisonous-program.ts', import.meta.url))

test('a command that kills its process becomes a dead letter, and no other command does', t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-poison-'))
  t.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 20 }))
  const runs = []
  for (let run = 1; run <= 10; run++) {
    const { signal, stdout, stderr, status } = spawnSync(process.execPath, [program, path, `${run}`], {
      encoding: 'utf8',
    })
    runs.push(signal ?? status)
    if (signal === 'SIGKILL') continue
    assert.equal(status, 0, stderr)
    const { answers, lives } = JSON.parse(stdout)
    assert.equal(answers[1], 'StepFailed')
    assert.equal(lives, 2, 'the poisoned actor lives on, as it was before')
    // Each earlier run sent the harmless commands once, and they were either applied or lost with the process.
    assert.ok(answers[0] >= 1 && answers[0] <= run && answers[2] >= 1 && answers[2] <= run)
    break
  }
  assert.deepEqual(runs, [...Array(limits.poisonAttemptsMax).fill('SIGKILL'), 0])

  const journal = openJournal({ path, readOnly: true })
  const letters = journal.deadLetters(undefined, 10)
  assert.deepEqual(
    letters.map(({ command, error }) => [command.commandId, error.name]),
    [['boom', 'Poisonous']],
  )
  const applied = (key: string) =>
    journal.entries(`counter/${key}`, 0, 100).map(entry => `${entry.command.commandId} ${entry.outcome}`)
  assert.deepEqual(applied('poisoned'), [
    'first.start applied',
    'first applied',
    'boom failed',
    'last applied',
  ])
  for (const key of ['before', 'after']) assert.equal(new Set(applied(key)).size, applied(key).length)
  journal.close()
  assertRedrives(path, letters[0]!.id)
})

/**
 * A redriven command kills the process again, up to poisonAttemptsMax times. It then remains the same dead letter until
 * the machine is fixed.
 */
function assertRedrives(path: string, letter: string): void {
  const run = (task: string) => {
    const { signal, stdout } = spawnSync(process.execPath, [program, path, '', task], { encoding: 'utf8' })
    return signal ?? (JSON.parse(stdout) as string[])
  }
  // After a clean stop the redrive order is lost with its process. After a kill it is stored before its step.
  assert.deepEqual([run('redrive'), run('redrive')], ['SIGKILL', 'SIGKILL'])
  const runs = []
  do runs.push(run('look'))
  while (runs.at(-1) === 'SIGKILL' && runs.length < 10)
  assert.deepEqual(runs, [...Array(limits.poisonAttemptsMax - 2).fill('SIGKILL'), [letter]])
  assert.deepEqual(run('fixed'), [])
  const journal = openJournal({ path, readOnly: true })
  const last = journal.entries('counter/poisoned', 0, 100).at(-1)
  journal.close()
  assert.deepEqual(
    [last?.command.commandId, last?.command.redriven, last?.command.attempts, last?.outcome],
    ['boom', letter, undefined, 'applied'],
  )
}
