/** An upgraded actor can be retried after its earlier version has been removed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow, NonRetryableError, step } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

for (const keep of [undefined, { entries: 1_000 }])
  test(`a retry needs no removed version, long after the upgrade (keep: ${keep?.entries})`, async () => {
    let isDown = false
    const synced: number[] = []
    const loopWith = (version: string, previous: never[] = []) =>
      defineWorkflow({
        type: 'loop',
        version,
        previous,
        ...(keep && { keep }),
        snapshotEvery: 10,
        types: { events: {} as { type: 'PING'; number: number } },
        *run({ receive, continueAsNew }) {
          const { number } = yield* receive('PING')
          yield* step('sync', () => {
            if (isDown) throw new NonRetryableError('the other service is down')
            synced.push(number)
          })
          yield* continueAsNew(undefined)
        },
      })
    const [first, second] = [loopWith('1'), loopWith('2')]
    await using rt = await engineFixture([first])
    const ping = async (number: number) => {
      await rt.actor(second, 'l').send({ type: 'PING', number })
      await rt.advance(0)
    }
    await rt.actor(first, 'l').start(undefined)
    await rt.deploy({ actors: [loopWith('2', [first as never])] })
    await rt.actor(second, 'l').upgrade()
    await rt.deploy({ actors: [second] })
    for (let number = 1; number <= 20; number++) await ping(number)
    isDown = true
    await ping(21)
    isDown = false

    await rt.actor(second, 'l').retry()
    await rt.advance(0)
    assert.deepEqual(
      synced,
      Array.from({ length: 21 }, (_, index) => index + 1),
    )
  })
