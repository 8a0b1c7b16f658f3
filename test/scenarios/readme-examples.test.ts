/** The programs of the README run as they stand, against the bundled package, and print what the README shows. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { connect } from '@nats-io/transport-node'
import { createTestRuntime, startNatsServer } from '#runtime/tools/testing/index.ts'
import { importPage, type PageMachine, type PageWorkflow } from '#test/support/import-page.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { root } from '#test/support/root.ts'
import { until } from '#test/support/until.ts'

const README_SERVER = 'nats://127.0.0.1:4222'

suite('the README', () => {
  const blocks = blocksOf(readPage('README.md'))
  const indexOf = (title: string) => blocks.findIndex(block => block.title === title)
  const codeOf = (title: string) => blocks[indexOf(title)]!.code
  const outputOf = (title: string) => blocks[indexOf(title) + 1]!.code
  const { path, remove } = temporaryDirectory()
  const { NODE_TEST_CONTEXT: _, ...env } = process.env

  before(() => {
    mkdirSync(join(path, 'node_modules'))
    symlinkSync(root, join(path, 'node_modules', 'perdure'))
    symlinkSync(join(root, 'node_modules/xstate'), join(path, 'node_modules/xstate'))
    writeFileSync(join(path, 'package.json'), '{ "type": "module" }')
    writeFileSync(join(path, 'order.ts'), codeOf('order.ts'))
  })
  after(remove)

  async function run(file: string, code = codeOf(file)): Promise<string> {
    writeFileSync(join(path, file), code)
    return (await promisify(execFile)(process.execPath, [file], { cwd: path, env })).stdout
  }

  test('has a machine that continues after its process is killed', async () => {
    await assert.rejects(run('main.ts'), { signal: 'SIGKILL', stdout: '' })
    assert.equal(await run('main.ts'), outputOf('main.ts'))
  })

  test('has a member that takes a message over NATS, and serves the inspector', async () => {
    await using server = await startNatsServer()
    const withOwnServer = (title: string) => {
      assert.ok(codeOf(title).includes(README_SERVER), `'${title}' would reach another server`)
      return codeOf(title).replace(README_SERVER, server.url)
    }
    const words = withOwnServer('member').trim().replace('npx perdure ', '').split(' ')
    const command = [join(root, 'dist/bundle/main.js'), ...words, '--stately', '0']
    const member = spawn(process.execPath, command, { cwd: path, env })
    const ended = once(member, 'exit')
    const printed: Buffer[] = []
    for (const stream of [member.stdout, member.stderr]) stream.on('data', chunk => printed.push(chunk))
    try {
      const inspector = await until(
        () => /http:\/\/127\.0\.0\.1:\d+\//.exec(printed.join(''))?.[0],
        () => printed.join(''),
      )
      assert.match(await (await fetch(inspector)).text(), /stately\.ai/)
      assert.equal(await run('client.ts', withOwnServer('client.ts')), outputOf('client.ts'))
      assert.equal((await sendPlainRequest(server.url)).snapshot.value, 'approval')
    } finally {
      member.kill('SIGKILL')
      await ended
    }
  })

  test('has a machine and a workflow that expire after a day, unless they are approved', async () => {
    const { order, checkout } = await importPage<{ order: PageMachine; checkout: PageWorkflow }>(
      'README.md',
      code => (code.includes('export const') ? code : ''), // leaves out the programs
    )
    await using runtime = await createTestRuntime({ actors: [order, checkout] })
    await runtime.actor(order, 'late').start({})
    for (const key of ['late', 'approved']) await runtime.actor(checkout, key).start(900)
    await runtime.advance('23h')
    await runtime.crash()
    await runtime.actor(checkout, 'approved').send({ type: 'APPROVE' })
    await runtime.advance('1h')
    assert.equal((await runtime.actor(order, 'late').getSnapshot())?.value, 'expired')
    assert.equal(await runtime.actor(checkout, 'late').output(), 'expired')
    assert.equal(await runtime.actor(checkout, 'approved').output(), 'paid')
    assert.equal(runtime.calls('charge').length, 1)
  })
})

async function sendPlainRequest(servers: string) {
  const [, subject, body] = /`nats req (\S+) '(.+?)'`/.exec(readPage('README.md').text)!
  const connection = await connect({ servers })
  try {
    const response = await connection.request(subject!, body, { timeout: 30_000 })
    return response.json<{ snapshot: { value: string } }>()
  } finally {
    await connection.close()
  }
}
