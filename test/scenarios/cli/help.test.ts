/** Compares `--help` of each command with golden files. PERDURE_GOLDEN=write rewrites them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { assertGolden } from './golden.js'
import { perdure, transcript } from './terminal.js'

const commands = [
  ...[
    'demo',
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
    'erase',
    'compact',
    'pause',
    'resume',
    'backup',
    'restore',
    'export',
  ],
  ...['members', 'shards', 'drain', 'format', 'accept-history-loss', 'doctor', 'permissions'],
  'completion',
]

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
    await Promise.all(
      [...commands, 'create'].map(async name => {
        const seen = await perdure(undefined, ...name.split(' '), '--help')
        assert.equal(seen.code, 0)
        assert.match(seen.stdout, /Exit codes: 0 done/, name)
        assert.match(seen.stdout, /\n {2}\$ perdure /, name)
        assertGolden(`help/${name.replace(' ', '-')}`, transcript(seen, {}))
      }),
    )
  })
})
