/** Large payloads: what is stored, replayed and shown in the SQL view. */
import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { encodedLength } from '#actors/codec/codec.ts'
import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import { activity, defineMachine, defineWorkflow, queryJournal } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

const rowsOf = (length: number) =>
  Array.from({ length }, (_, id) => ({ id, product: `product ${id % 40}`, tags: ['new', 'in stock'] }))
const omitted = (value: unknown) => ({ $omitted: encodedLength(value) })

function directory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

async function shownEvents(path: string, address: string): Promise<Record<string, unknown>[]> {
  const rows = await queryJournal(path, 'SELECT event FROM history WHERE address = ? ORDER BY seq', [address])
  return rows.map(({ event }) => JSON.parse(event as string))
}

function loader(type: string, results: readonly unknown[]) {
  return defineWorkflow({
    type,
    version: '1',
    actors: { load: activity(async ({ input }: { input: number }) => results[input]) },
    *run({ load }) {
      for (const index of results.keys()) yield* load(index)
    },
  })
}

test('the view omits results of more than 4 KiB', async t => {
  const path = directory(t)
  const rows = rowsOf(200)
  // A string has a header of three bytes.
  const results = ['x'.repeat(4093), 'x'.repeat(4094), rows, { rows, at: new Date(0) }]
  const report = loader('report', results)
  const runtime = await createRuntime({ actors: [report], path })
  await runtime.actor(report, 'a').start(undefined, { until: 'done' })
  await runtime.stop()

  const outputs = (await shownEvents(path, 'report/a')).slice(1).map(({ output }) => output)
  assert.deepEqual(outputs, [results[0], ...results.slice(1).map(omitted)])
})

test('the view omits large inputs and events of a machine, and the API has them', async t => {
  const path = directory(t)
  const machine = createMachine({ on: { ADD: {} } })
  const table = defineMachine({ machine, type: 'table', version: '1' })
  const actors = [table]
  const input = rowsOf(200)
  const [large, small] = [
    { rows: input, type: 'ADD' },
    { type: 'ADD', count: 1 },
  ]
  const first = await createRuntime({ actors, path })
  await first.actor(table, 'a').start(input)
  for (const event of [large, small]) await first.actor(table, 'a').send(event)
  await first.stop()

  assert.deepEqual(await shownEvents(path, 'table/a'), [
    { type: '$start', input: omitted(input) },
    { type: 'ADD', ...omitted(large) },
    small,
  ])
  const second = await createRuntime({ actors, path })
  const events = []
  for await (const { command } of second.actor(table, 'a').history()) events.push(commandAsEvent(command))
  await second.stop()
  assert.deepEqual(events, [{ type: '$start', input }, large, small])
})

test('a journal of large results is less than half the size of their JSON', async t => {
  const path = directory(t)
  const results = [1000, 1001, 1002, 1003].map(rowsOf)
  const report = loader('report', results)
  const runtime = await createRuntime({ actors: [report], path })
  for (let run = 0; run < 20; run++)
    await runtime.actor(report, `r-${run}`).start(undefined, { until: 'done' })
  await runtime.stop()
  const share = statSync(join(path, 'journal.db')).size / (20 * JSON.stringify(results).length)
  assert.ok(share < 0.5, `it has ${share} times their size`)
})

test('changes to a large result reach neither its entry nor a replay', async t => {
  const path = directory(t)
  let reads = 0
  const returned = {
    rows: rowsOf(200),
    get reads() {
      return ++reads
    },
  }
  const seen: unknown[] = []
  const report = defineWorkflow({
    type: 'report',
    types: { events: {} as { type: 'GO' } },
    version: '1',
    actors: { load: activity(async () => returned) },
    *run({ load, receive }) {
      const result = yield* load(undefined)
      seen.push(structuredClone(result))
      returned.rows[0]!.tags.push('changed by the activity')
      result.rows[0]!.tags.push('changed')
      yield* receive('GO')
      return result
    },
  })
  const first = await createRuntime({ actors: [report], path })
  await first.actor(report, 'a').start(undefined)
  await first.actor(report, 'a').waitFor(snapshot => snapshot.hasTag('GO'))
  await first.stop()

  const second = await createRuntime({ actors: [report], path })
  const actor = second.actor(report, 'a')
  await actor.send({ type: 'GO' })
  const output = await actor.output()
  for await (const { command } of actor.history())
    if (command.kind === 'result') seen.push(commandAsEvent(command).output)
  await second.stop()
  assert.ok(seen.length >= 3, 'the run, its replay and the entry')
  for (const value of seen) assert.deepEqual(value, { rows: rowsOf(200), reads: 1 })
  assert.deepEqual(output.rows[0]!.tags, ['new', 'in stock', 'changed'])
})
