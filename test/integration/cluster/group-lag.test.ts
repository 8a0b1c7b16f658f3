/** The metrics of a consumer group that is behind, embedded and in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackupFixture } from '#test/support/bank.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { person } from '#test/support/note-taker.ts'
import { Scrape } from '#test/support/prometheus-text.ts'
import { until } from '#test/support/until.ts'

const PEOPLE = ['ann', 'bob', 'cy', 'dee', 'eve']

for (const host of ['an embedded runtime', 'a cluster'])
  test(`in ${host}, a group lags until it has acknowledged its events, whether or not it has read them`, async t => {
    const fixture = await BackupFixture.open(t, [person])
    const cluster = host === 'a cluster' ? { servers: (await serverFor(t)).url, shards: 4 } : undefined
    const runtime = await fixture.start('data', { cluster, metrics: true })
    const lagWith = (events: number) =>
      until(async () => {
        const scrape = new Scrape(await runtime.metrics())
        if (scrape.byLabels('perdure_group_lag_events', 'group').mail !== events) return undefined
        return { seconds: scrape.byLabels('perdure_group_lag_seconds', 'group').mail! }
      })
    const group = await runtime.consumerGroup('mail', person)
    assert.deepEqual(await lagWith(0), { seconds: 0 })

    for (const key of PEOPLE) await runtime.actor(person, key).send({ type: 'NOTE', text: 'hello' })
    const publishedUntil = Date.now()
    const assertLags = () =>
      until(async () => {
        const waitedMs = Date.now() - publishedUntil
        const { seconds } = await lagWith(PEOPLE.length)
        return (seconds > 0 && seconds * 1000 >= waitedMs) || undefined
      })
    await assertLags()

    let finish = () => {}
    const finished = new Promise<void>(resolve => {
      finish = resolve
    })
    const consumer = group.consume(() => finished)
    await until(async () => (await group.status()).pending === PEOPLE.length || undefined)
    await assertLags()

    finish()
    assert.deepEqual(await lagWith(0), { seconds: 0 })
    await consumer.stop()
    await group.remove()
    assert.doesNotMatch(await runtime.metrics(), /group="mail"/)
  })
