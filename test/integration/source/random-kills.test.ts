/**
 * Messages trickle into a stream, so that the stored position is behind the shards' marks most of the time. Meanwhile
 * the processes are killed at random moments. The actors remember only one id, which cannot hide a repeated delivery.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { connect } from '#runtime/index.ts'
import { Random } from '#test/simulation/random.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { FORGETFUL, keysOf, tally } from '#test/support/source-orders.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

const PROGRAM = new URL('../../support/source-child.ts', import.meta.url)
const KILLS = isSoak ? 30 : 3
const directory = temporaryDirectory()
after(() => directory.remove())

test('embedded, each message is applied once through kills at random moments', t => run(t, 1))
test('on two members, each message is applied once through kills at random moments', t => run(t, 2))

async function run(t: TestContext, processes: number): Promise<void> {
  const { url: servers } = await serverFor(t)
  const { publish } = await rawStream(t, servers)
  const random = new Random(processes)
  const cluster = processes > 1 ? { servers, shards: 4 } : undefined
  const pathOf = (index: number) => join(directory.path, `${processes}`, `${index}`)
  async function start(index: number): Promise<ChildProgram> {
    const options = { path: pathOf(index), cluster, limits: { ...testLimits, ...FORGETFUL } }
    const child = new ChildProgram(PROGRAM, [JSON.stringify(options), ...(cluster ? [] : [servers])])
    t.after(() => child.end())
    await child.ready()
    return child
  }
  const children: ChildProgram[] = []
  for (let index = 0; index < processes; index++) children.push(await start(index))
  const target = cluster ? { servers } : { path: pathOf(0) }
  await using client = await connect({ actors: [tally], limits: testLimits, ...target })

  const expected = new Map<string, string[]>()
  let sequence = 0
  async function publishOne(): Promise<void> {
    const line = JSON.stringify({ order_id: `order-${random.between(1, 8)}`, ts: '2020-01', sequence })
    for (const key of keysOf(line)) expected.set(key, [...(expected.get(key) ?? []), line])
    sequence = await publish([line])
  }
  for (let kill = 0; kill < KILLS; kill++) {
    // Each kill hits a source that is reading.
    await publishOne()
    await sourceIs(client, { sequence })
    for (let count = random.between(1, 40); count > 0; count--) {
      await publishOne()
      await delay(random.between(0, 12))
    }
    const index = kill % processes
    await children[index]!.end()
    await publishOne()
    children[index] = await start(index)
  }

  await sourceIs(client, { sequence, missed: 0 })
  async function linesOf(key: string): Promise<unknown[]> {
    const lines: unknown[] = []
    for await (const { command } of client.actor(tally, key).history())
      if (command.kind === 'message') lines.push(command.event.line)
    return lines
  }
  // After a kill, commands are stored before their steps.
  for (const [key, lines] of expected) await untilEqual(() => linesOf(key), lines)
  assert.equal(await client.count(tally), expected.size)
}
