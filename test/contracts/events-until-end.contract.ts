/**
 * With `until: 'done'`, a stream of events ends with its actor, for each kind of reader and wherever the actor runs.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { z } from 'zod'
import { createClient } from '#runtime/addons/web/client.ts'
import { connect, defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'

/** Publishes one event at its start, and two in its last step. */
export const importing = defineWorkflow({
  type: 'import',
  version: '1',
  retainMs: '1h',
  events: { END: z.object({ fails: z.boolean().optional() }) },
  types: { emitted: {} as { type: 'progress'; page: number } },
  *run({ emit, receive }) {
    emit({ type: 'progress', page: 1 })
    const { fails } = yield* receive('END')
    emit({ type: 'progress', page: 2 })
    emit({ type: 'progress', page: 3 })
    if (fails) throw new Error('the file is broken')
  },
})

export const ALL = { after: '0', until: 'done' } as const

/** Reads a stream to its end. @param onFirst runs after the first event */
export async function pagesIn(
  events: AsyncIterable<{ readonly event: { readonly page: number } }>,
  onFirst?: () => Promise<unknown>,
): Promise<number[]> {
  const pages: number[] = []
  for await (const { event } of events) if (pages.push(event.page) === 1) await onFirst?.()
  return pages
}

export async function eventsUntilEndContract(
  t: TestContext,
  cluster?: { servers: string; name: string },
): Promise<void> {
  const { path, remove } = temporaryDirectory()
  const limits = { ...testLimits, leaveMsMax: 100 }
  const settings = { actors: [importing], limits, logger: { warn() {}, error() {} } }
  const runtime = await startRuntime({
    ...settings,
    path,
    ...(cluster && { cluster: { ...cluster, shards: 1 } }),
  })
  const client = await connect({ authorize: () => true, ...settings, ...(cluster ?? { path }) })
  t.after(async () => {
    await client.close()
    await runtime.stop().finally(remove)
  })
  let streams = 0
  const web = createClient<[typeof importing]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    fetch(url, init) {
      if (String(url).includes('/events')) streams++
      return client.fetch(new Request(url, init))
    },
  })
  const readers = {
    runtime: (key: string) => runtime.actor(importing, key),
    client: (key: string) => client.actor(importing, key),
    browser: (key: string) => web.actor('import', key),
  }

  for (const [name, readerOf] of Object.entries(readers))
    await t.test(`a ${name} gets all events of a run, before and after its end`, async () => {
      const [run, reader] = [runtime.actor(importing, name), readerOf(name)]
      const live = pagesIn(reader.events(ALL), () => run.send({ type: 'END' }))
      await run.start()
      assert.deepEqual(await live, [1, 2, 3])
      assert.deepEqual(await pagesIn(reader.events(ALL)), [1, 2, 3])
      assert.deepEqual(await pagesIn(reader.events({ after: '2.1', until: 'done' })), [3])
      assert.deepEqual(await pagesIn(reader.events({ until: 'done' })), [])
      assert.equal(streams, name === 'browser' ? 4 : 0, 'a browser does not reconnect')
      const misspelled = { until: 'ended' as 'done' }
      await assert.rejects(async () => pagesIn(reader.events(misspelled)), {
        code: 'InvalidEvent',
        message: /'until'.*done.*found 'ended'/,
      })
    })

  await t.test('the stream also ends if the run fails or is terminated', async () => {
    const [failing, stopped] = [client.actor(importing, 'failing'), client.actor(importing, 'stopped')]
    for (const run of [failing, stopped]) await run.start()
    const fail = () => failing.send({ type: 'END', fails: true })
    assert.deepEqual(await pagesIn(failing.events(ALL), fail), [1, 2, 3])
    assert.deepEqual(await pagesIn(stopped.events(ALL), () => stopped.terminate('not needed')), [1])
  })

  await t.test('over HTTP, the events have their ids, and the event `end` follows', async () => {
    const response = await runtime.fetch(
      new Request('http://localhost/actors/import/runtime/events?after=1&until=done'),
    )
    assert.deepEqual((await response.text()).match(/^(event|id): [^@\n]*/gm), [
      ...['event: emitted', 'id: 2.1'],
      ...['event: emitted', 'id: 2.2'],
      'event: end',
    ])
  })
}
