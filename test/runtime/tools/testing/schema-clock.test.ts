import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const future = z.number().refine(at => at > Date.now(), 'it is in the past')
// biome-ignore lint/nursery/noJsRestrictedProperties: the runtime seeds it
const newId = () => crypto.randomUUID()
const NOON = Date.parse('2001-01-01T12:00:00Z')
const now = '2001-01-01T00:00:00Z'

for (const kind of ['parses', 'checks'] as const)
  test(`a schema that ${kind} has the test's time, by a handle, HTTP, a batch and a schedule`, async () => {
    const schemas = { input: z.object({ due: future }), events: { MOVE: z.object({ due: future }) } }
    const meeting = defineWorkflow({
      type: 'meeting',
      types: { events: {} as { type: 'MOVE'; due: number } },
      ...((kind === 'parses' ? schemas : { schemas }) as object),
      *run({ receive }, _: { due: number }) {
        for (;;) yield* receive('MOVE')
      },
    })
    await using runtime = await createTestRuntime({ actors: [meeting], now })
    const handle = runtime.actor(meeting, 'm')
    const event = { type: 'MOVE', due: NOON } as const
    const post = () =>
      runtime.fetch(
        new Request('http://localhost/actors/meeting/m/send', {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ event }),
        }),
      )
    await handle.start({ due: NOON })
    await handle.send(event)
    assert.equal((await post()).ok, true)
    await runtime.batch('b', meeting, {}, { send: event })
    await runtime.schedule('s', { cron: '0 0 1 6 *', start: meeting, missed: 'last', input: { due: NOON } })

    await runtime.advance('13h')
    await assert.rejects(handle.send(event), /in the past/)
    assert.match(await (await post()).text(), /in the past/)
  })

test("an asynchronous schema gives defaults of the test's time, and a new id each time", async () => {
  const input = z
    .object({ at: z.number().default(() => Date.now()), id: z.string().default(() => newId()) })
    .refine(async () => true)
  const note = defineWorkflow({
    type: 'note',
    input,
    *run({ sleep }, parsed) {
      yield* sleep(0)
      return parsed
    },
  })
  await using runtime = await createTestRuntime({ actors: [note], now, skipTime: true })
  const handles = ['a', 'b'].map(key => runtime.actor(note, key))
  for (const handle of handles) await handle.start({})
  const notes = await Promise.all(handles.map(handle => handle.output()))
  assert.deepEqual(
    notes.map(({ at }) => at),
    [Date.parse(now), Date.parse(now)],
  )
  assert.notEqual(notes[0]?.id, notes[1]?.id)
})

test("a schema has the test's time after an await too, and the code beside it does not", async () => {
  const { Date: before } = globalThis
  let goOn = () => {}
  const paused = new Promise<void>(resolve => (goOn = resolve))
  const input = z.number().refine(async due => {
    await paused
    return due > Date.now() && new Date(due) > new Date()
  }, 'it is in the past')
  const meeting = defineWorkflow({
    type: 'meeting',
    input,
    *run({ sleep }) {
      yield* sleep('1d')
    },
  })
  await using runtime = await createTestRuntime({ actors: [meeting], now })
  const started = runtime.actor(meeting, 'a').start(NOON)
  assert.ok(Date.now() > NOON && new Date() > new Date(NOON))
  goOn()
  await started
  await runtime.advance('13h')
  await assert.rejects(runtime.actor(meeting, 'b').start(NOON), /in the past/)
  assert.equal(globalThis.Date, before)
})

test('a schema that never ends leaves the global Date as it was once the runtime has stopped', async () => {
  const { Date: before } = globalThis
  const input = z.number().refine(() => new Promise<boolean>(() => {}))
  const stuck = defineWorkflow({ type: 'stuck', input, *run() {} })
  const runtime = await createTestRuntime({ actors: [stuck] })
  const started = assert.rejects(runtime.actor(stuck, 'a').start(1), { code: 'Unavailable' })
  assert.notEqual(globalThis.Date, before)
  await runtime.stop()
  await started
  assert.equal(globalThis.Date, before)
})
