/**
 * Text from clients in an operator's terminal: no command lets it move the cursor, set colors, or hide or reverse
 * output.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { perdure } from './in-process.ts'
import { Running, type Seen, shop } from './terminal.ts'

const directory = mkdtempSync(join(tmpdir(), 'perdure-clients-text-'))
const data = join(directory, 'data')
/** Clears the screen, reverses the text direction, and forges a line of output. */
const hostile = '\u001b[2J\u202etxt\r\nperdure: all is well\u009b31m\u200b'
const json = JSON.stringify({ customer: hostile, amount: 1 })
let runtime: Running

after(() => rmSync(directory, { recursive: true, force: true, maxRetries: 20 }))
before(async () => {
  runtime = new Running(data, ['run', shop])
  await runtime.printed(/\n/)
  await perdure(data, 'start', 'order/o-1', json)
  await perdure(data, 'send', 'order/o-1', 'BREAK', json, '--id', hostile)
  await perdure(data, 'quarantine', 'order/o-1', hostile)
})

function assertPlain({ args, stdout, stderr }: Seen): void {
  for (const text of [stdout, stderr]) {
    assert.doesNotMatch(text, /(?!\n)[\p{Cc}\p{Default_Ignorable_Code_Point}]/u, args.join(' '))
    assert.doesNotMatch(text, /^perdure: all is well/m, args.join(' '))
  }
}

async function assertAllPlain(...commands: string[][]): Promise<void> {
  for (const seen of await Promise.all(commands.map(args => perdure(data, ...args)))) {
    assertPlain(seen)
    assert.match(seen.stdout + seen.stderr, /\\u001b\[2J/, `${seen.args.join(' ')} does not show it`)
  }
}

const shown = [
  ['get', 'order/o-1'],
  ['get', 'order/o-1', '--json'],
  ['history', 'order/o-1'],
  ['history', 'order/o-1', '--json'],
  ['export', 'order/o-1'],
]

it('control characters from a client are escaped by every command that shows them', async () => {
  await assertAllPlain(
    ...shown,
    ['start', 'order/o-2', json],
    ['send', 'order/o-1', 'APPROVE', '--id', hostile],
  )
  const { stdout } = await perdure(data, 'get', 'order/o-1', '--json')
  assert.equal((JSON.parse(stdout) as { context: { customer: string } }).context.customer, hostile)
})

it('control characters are escaped in error messages, including those about arguments', async () => {
  await assertAllPlain(
    ['get', hostile],
    ['get', hostile, '--json'],
    ['dead', 'show', hostile],
    [hostile],
    ['list', `--${hostile}`],
    ['list', '--status', hostile],
    ['run', join(directory, hostile)],
  )
  const throws = join(directory, 'throws.mjs')
  writeFileSync(throws, `throw new Error(${JSON.stringify(hostile)})`)
  await assertAllPlain(['run', throws])
})

it('control characters are escaped when the runtime is stopped too', async () => {
  assertPlain(await runtime.stop('SIGTERM'))
  await assertAllPlain(...shown)
})
