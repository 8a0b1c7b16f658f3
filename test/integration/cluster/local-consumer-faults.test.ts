/** Local consumers keep the promises of their group when their member is cut off, or dies of an event. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { shardOf } from '#cluster/connection/names.ts'
import { type ConsumerOptions, connect, type RuntimeOptions } from '#runtime/index.ts'
import { all } from '#test/support/bank.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { between } from '#test/support/faults/link.ts'
import { DESKS, LocalReaders, numbers } from '#test/support/local-readers.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { NEVER_MS, stopwatch, testLimits } from '#test/support/timeouts.ts'
import { untilTrue } from '#test/support/until.ts'

/** Cuts member A off just as its handler begins story 1 of a desk. That handler runs until it is aborted. */
async function cutOffInHandler(
  t: TestContext,
  options: ConsumerOptions,
  limits: RuntimeOptions['limits'] = {},
) {
  const readers = await LocalReaders.open(t)
  const link = await between(readers.url)
  t.after(() => link.close())
  const a = await readers.member('a', { servers: link.url, limits })
  const b = await readers.member('b', { limits })
  await readers.claimAll([a, b], options)
  const desk = DESKS.find(key => a.owned.includes(shardOf(`newsroom/${key}`, a.shardCount)))!
  const calls: AbortSignal[] = []
  readers.work = async ({ signal }, n) => {
    if (n !== 1 || calls.push(signal) > 1) return
    await Promise.all([link.partition(), once(signal, 'abort')])
  }
  await publish(b, desk, 0, 1, 2)
  await untilTrue('the handler runs', () => calls.length > 0)
  const stories = readers.handled.get(desk)!
  const untilStory = (n: number) => untilTrue(`story ${n} is handled`, () => stories.includes(n))
  return { readers, link, b, desk, stories, untilStory, signal: calls[0]! }
}

for (const [which, options] of [
  ['with the default leases', {}],
  ['without waiting for the claim to expire', { leaseMs: NEVER_MS }],
] as const)
  test(`a member that is cut off aborts its handler before another takes over, ${which}`, async t => {
    const { readers, link, b, desk, stories, untilStory, signal } = await cutOffInHandler(t, options)
    const elapsed = stopwatch()
    await untilStory(2)
    t.diagnostic(`the desk's events waited for ${elapsed()} ms`)
    assert.match(signal.reason.message, /the member's lease is overdue/)
    await link.heal()
    await publish(b, desk, 3)
    await untilStory(3)
    // Story 0 comes again unless it was reported before the cut.
    assert.deepEqual([stories.slice(stories.lastIndexOf(0)), readers.faults], [numbers(4), []])
  })

test('a handler is aborted when its claim ends, even if its member keeps the shard', async t => {
  const cut = await cutOffInHandler(t, { leaseMs: 3_000 }, { leaseMs: 120_000 })
  const { readers, link, stories, untilStory, signal } = cut
  await untilTrue('the handler is aborted', () => signal.aborted)
  assert.match(signal.reason.message, /the claim on the shard has ended/)
  await link.heal()
  await untilStory(2)
  assert.deepEqual([stories.slice(stories.lastIndexOf(0)), readers.faults], [numbers(3), []])
})

test('a handler that blocks the event loop for longer than its claim lasts is not repeated for ever', async t => {
  const leaseMs = 1_000
  const readers = await LocalReaders.open(t)
  const member = await readers.member('a', { shards: 1 })
  await readers.claimAll([member], { leaseMs })
  let calls = 0
  readers.work = async (_, n) => {
    // Without this await, the consumer would report the event as slow right after it has called the handler.
    await Promise.resolve()
    // Only the first calls block, so that endless repetitions fail this test instead of hanging it.
    if (n === 0 && ++calls <= 3) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, leaseMs + 1)
  }
  await publish(member, DESKS[0]!, 0, 1)
  await untilTrue('the next story is handled', () => readers.handled.get(DESKS[0]!)!.includes(1))
  assert.ok(calls <= 2, `${calls} calls`)
})

test('an event that kills the process becomes a dead letter, and the first crash is not counted', async t => {
  const { fixture, url } = await LocalReaders.open(t)
  const lines: string[] = []
  let member: ChildProgram | undefined
  t.after(() => member?.end())
  async function startMember(): Promise<ChildProgram> {
    const program = new URL('../../support/poisoned-reader.ts', import.meta.url)
    member = new ChildProgram(program, [url, fixture.path('a')])
    member.output.on('line', line => line !== 'ready' && lines.push(line))
    await member.ready()
    return member
  }
  let running = await startMember()
  await using client = await connect({ actors: [newsroom], servers: url, limits: testLimits })
  // The first story shows that the consumer has begun, so that the next is handled directly.
  await publish(client, 'other', 0)
  await untilTrue('the first story is handled', () => lines.length > 0)
  await client.actor(newsroom, 'desk').start(undefined)
  void publish(client, 'desk', { type: 'story', n: 1, text: 'poison' }, 2).catch(() => {})
  for (const _ of numbers(2)) {
    await running.ended()
    running = await startMember()
  }
  await untilTrue(
    'the next story is handled',
    () => lines.includes('story 2, attempt 1'),
    () => `${lines}`,
  )
  assert.deepEqual(
    lines.filter(line => line.startsWith('story 1')),
    ['story 1, attempt 1', 'story 1, attempt 1'],
  )
  const letters = await all(client.deadLetters.list())
  assert.match(letters.map(({ error }) => error.message).join(), /lost its consumer in 1 of 1 attempts/)
  await running.end()
})
