/** A retirement fails, and leaves no backup, if the streams change after it has closed them. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { namesOf } from '#cluster/connection/names.ts'
import { StreamGates } from '#cluster/index.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { untilSettled } from '#test/support/members.ts'
import { retireUntil } from '#test/support/moves.ts'
import { add, list, OWNER } from '#test/support/outbox-actors.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'

const names = namesOf()
/** A backup's first request after it has noted the last command. It removes the marks of earlier cuts. */
const AFTER_THE_CUT = /STREAM\.PURGE\.PERDURE_JOURNAL/

async function runningCluster(t: TestContext) {
  const fixture = await RepairFixture.open(t, [list])
  const member = await fixture.start('a')
  await untilSettled(member)
  await member.actor(list, 'a').send(add(1), { start: OWNER })
  const { url } = fixture.server
  return { url, to: fixture.path('move'), connection: await connectionFor(t, url) }
}

test('a command that is stored after the cut fails the retirement', async t => {
  const { url, to, connection } = await runningCluster(t)
  // With replicas, a command that is on its way can be stored after its stream was closed. To get the same effect on
  // one server, the test publishes to the subject that the closed stream has been given.
  const { stderr } = await retireUntil(AFTER_THE_CUT, url, to, async () => {
    const [closedSubject] = (await connection.jsm.streams.info(names.commandsStream)).config.subjects
    await connection.js.publish(closedSubject!.replace('*.*', 'list.a'), JSON.stringify(add(2)))
  })
  assert.match(stderr, /a command was stored late/)
  assert.equal(existsSync(to), false)
})

test('a retirement fails if another process opens the streams after the cut', async t => {
  const { url, to, connection } = await runningCluster(t)
  const { stderr } = await retireUntil(AFTER_THE_CUT, url, to, () =>
    new StreamGates(connection, names).open(),
  )
  assert.match(stderr, /another process has changed the streams/)
  assert.equal(existsSync(to), false)
})
