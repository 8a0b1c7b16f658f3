import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, each } from '#runtime/index.ts'
import { Outside, runtimeFor } from '#test/support/retry-fixture.ts'

for (const failing of [['ship'], ['ship', 'b']])
  test(`calls that began before the failure keep their later results: ${failing.join(' and ')} failed`, async t => {
    const outside = new Outside()
    const succeeded: string[] = []
    const slow = activity(
      async ({ input, attempt }: { input: string; attempt: number }) => {
        if (attempt < 3 || outside.down.has(input)) throw new Error('busy')
        succeeded.push(input)
        return `did ${input}`
      },
      { retry: { attempts: 3, initialMs: '1s' } },
    )
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { act: outside.activity(), slow, slowEach: each(slow, { concurrency: 2 }) },
      *run({ act, slow, slowEach, allSettled }) {
        const [ship, mail, items] = yield* allSettled([act('ship'), slow('mail'), slowEach(['a', 'b', 'c'])])
        return [ship, mail, ...fulfilled(items)].map(fulfilled)
      },
    })
    const runtime = runtimeFor(t, [order])
    const handle = runtime.actor(order, 'o')
    const output = () => runtime.advance('1h').then(() => handle.output())
    for (const input of failing) outside.down.add(input)
    await handle.start()
    await assert.rejects(output())
    assert.equal(await handle.retry(), 1)
    await assert.rejects(output())
    outside.repair()
    assert.equal(await handle.retry(), 1)
    assert.deepEqual(await output(), ['did ship', 'did mail', 'did a', 'did b', 'did c'])
    assert.deepEqual(succeeded.sort(), ['a', 'b', 'c', 'mail'])
    assert.equal(new Set(outside.keysOf('ship')).size, 1)
  })

function fulfilled<Value>(result: PromiseSettledResult<Value>): Value {
  if (result.status === 'rejected') throw result.reason
  return result.value
}
