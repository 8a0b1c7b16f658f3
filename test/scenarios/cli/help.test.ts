/** Compares `--help` of each command with golden files. PERDURE_GOLDEN=write rewrites them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Command, CommanderError } from 'commander'
import { perdureProgram } from '#runtime/tools/cli/program.ts'
import { assertGolden } from './golden.ts'
import { perdure } from './in-process.ts'
import { type Seen, transcript } from './terminal.ts'

const commands = [
  ...[
    'demo',
    'init',
    'run',
    'dev',
    'start',
    'send',
    'ask',
    'call',
    'done',
    'beat',
    'cancel',
    'terminate',
    'retry',
    'settle',
    'reset',
    'fork',
    'upgrade',
    'batch',
    'batch send',
    'batch cancel',
    'batch terminate',
    'batch retry',
    'batch upgrade',
    'schedule',
    'schedule set',
    'schedule list',
    'console',
    'get',
    'why',
    'list',
    'problems',
    'problems list',
    'problems show',
    'problems retry',
    'problems settle',
    'problems close',
    'history',
    'timeline',
    'audit',
    'watch',
    'stats',
    'system',
  ],
  ...[
    'dead',
    'dead list',
    'dead show',
    'dead retry',
    'dead drop',
    'verify',
    'quarantine',
    'release',
    'mentions',
    'erase',
    'compact',
    'pause',
    'resume',
    'backup',
    'restore',
    'unretire',
    'export',
  ],
  ...['members', 'shards', 'drain', 'format', 'accept-history-loss', 'doctor', 'permissions'],
  'completion',
]

/** Runs in this process, since a process for each command would take half a minute. */
async function helpOf(name: string): Promise<Seen> {
  const seen = { args: [...name.split(' '), '--help'], stdout: '', stderr: '' }
  const capture = (command: Command) => {
    command.configureOutput({
      writeOut: text => (seen.stdout += text),
      writeErr: text => (seen.stderr += text),
    })
    command.commands.forEach(capture)
  }
  const program = perdureProgram()
  capture(program)
  const code = await program.parseAsync(seen.args, { from: 'user' }).then(
    () => assert.fail(`${name} has run`),
    (error: CommanderError) => error.exitCode,
  )
  return { ...seen, code }
}

describe('perdure --help', () => {
  it('names every command, and no other', async () => {
    const seen = await perdure(undefined, '--help')
    assertGolden('help/perdure', transcript(seen, {}))
    const listed = [...seen.stdout.matchAll(/^ {2}([a-z][a-z-]+)(?: [<[][^ ]+)* {2,}/gm)].map(
      found => found[1],
    )
    assert.deepEqual(
      listed.filter(name => name !== 'help').sort(),
      commands.filter(name => !name.includes(' ')).sort(),
    )
  })

  it('of each command has examples and exit codes', async () => {
    for (const name of commands) {
      const seen = await helpOf(name)
      assert.equal(seen.code, 0)
      assert.match(seen.stdout, /Exit codes: 0 done/, name)
      assert.match(seen.stdout, /\n {2}\$ perdure /, name)
      assertGolden(`help/${name.replace(' ', '-')}`, transcript(seen, {}))
    }
  })
})
