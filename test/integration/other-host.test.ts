/** A data directory behind a mount that passes on neither locks nor sockets. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { connect } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { person } from '#test/support/note-taker.ts'
import { until } from '#test/support/until.ts'

const PROGRAM = new URL('../support/replicated-program.ts', import.meta.url)
const IN_CONTAINER =
  "data:text/javascript,import os from 'node:os'; import m from 'node:module'; os.hostname = () => 'the-container'; m.syncBuiltinESMExports()"

test('a directory is refused while its holder runs on another host, and opened once that is killed', async t => {
  const fixture = await BackupFixture.open(t, [person])
  const path = fixture.path('data')
  const holder = await ChildProgram.start(PROGRAM, [path], { execArgv: ['--import', IN_CONTAINER] })
  try {
    for (const name of ['hold.db', 'control.sock']) rmSync(`${path}/${name}`)
    const message = /is in use by .* on the-container.*Run the command there/
    for (const words of [['send', 'person/a', 'LEAVE'], ['pause'], ['doctor'], ['verify', path]])
      assert.match((await perdure(path, ...words)).stderr, message)
    for (const ifHeld of ['fail', 'take'] as const)
      await assert.rejects(fixture.start('data', { ifHeld }), { code: 'DirectoryHeld', message })
    await assert.rejects(
      connect({ actors: [person], path, limits: { remoteAwayMsMax: 1 } }),
      /last opened on the-container/,
    )
    let commits = 0
    holder.output.on('line', () => commits++)
    await until(() => commits > 20 || undefined)
  } finally {
    await holder.end()
  }
  assert.equal(await (await fixture.start('data')).count(person), 4)
})
