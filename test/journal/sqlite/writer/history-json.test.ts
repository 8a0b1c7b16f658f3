/** History JSON that is written directly from encoded entries equals the JSON of their decoded values. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { encodedLength, plainWriter, toJson } from '#actors/codec/codec.ts'
import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import type { Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { connect } from '#journal/files/database.ts'
import { unpackEntry, writeEntry } from '#journal/segment/rows.ts'
import { migrate } from '#journal/sqlite/tables/migrate.ts'
import { HistoryJson } from '#journal/sqlite/writer/history-json.ts'
import { anyCharacter, anyValue } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const target = 'order/a'

const plainValue = fc.letrec<{ value: unknown }>(tie => ({
  value: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    fc.string({ unit: anyCharacter }),
    fc.string({ unit: anyCharacter, minLength: 250, maxLength: 300 }),
    fc.integer(),
    fc.maxSafeInteger(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.constantFrom(
      0,
      9,
      10,
      99,
      100,
      2 ** 32 - 1,
      2 ** 32,
      10 ** 9,
      10 ** 10,
      2 ** 53 - 1,
      2 ** 60,
      -1,
      1e300,
    ),
    fc.constantFrom(null, true, false, undefined, '"\\\b\f\n\r\t\u0000\u001f\u007f\u2028'),
    fc.array(tie('value'), { maxLength: 20 }),
    fc.dictionary(
      fc.oneof(fc.string({ maxLength: 6 }), fc.constantFrom('$date', '$', 'type')),
      tie('value'),
      {
        maxKeys: 20,
        noNullPrototype: true,
      },
    ),
  ),
})).value

const anyCommand = (value: fc.Arbitrary<unknown>): fc.Arbitrary<Command> => {
  const head = { commandId: fc.string(), target: fc.constantFrom(target, 'order/b') }
  const token = fc.record({
    actor: fc.constantFrom(target, 'order/b'),
    incarnation: fc.nat(),
    id: fc.string(),
    epoch: fc.nat(),
    task: fc.nat(),
    attempt: fc.nat(),
  })
  const outcome = fc.oneof(
    fc.record({ status: fc.constant('done' as const), output: value }),
    fc.constant({ status: 'failed' as const, error: { name: 'E', message: 'no "way"' }, lost: false }),
  )
  return fc.oneof(
    fc.record({ kind: fc.constant('start' as const), ...head, input: value }),
    fc.record({
      kind: fc.constant('message' as const),
      ...head,
      event: fc.record({ type: fc.string(), body: value }),
    }),
    fc.record(
      {
        kind: fc.constant('result' as const),
        ...head,
        token,
        outcome,
        sender: fc.constantFrom(target, 'order/b'),
      },
      { requiredKeys: ['kind', 'commandId', 'target', 'token', 'outcome'] },
    ),
    fc.record({ kind: fc.constant('timer' as const), ...head, timer: fc.nat() }),
    fc.record({
      kind: fc.constant('operator' as const),
      ...head,
      order: fc.oneof(
        token.map(token => ({ type: 'claim', token })),
        token.map(token => ({ token, type: 'claim' })),
        value.map(input => ({ type: 'spawn', srcs: ['a'], input })),
      ),
    }),
    fc.constant({
      kind: 'operator' as const,
      commandId: 'o',
      target,
      order: { type: 'quarantine' as const, reason: 'asked "for"' },
    }),
  ) as fc.Arbitrary<Command>
}

const anyEntry = (value: fc.Arbitrary<unknown>): fc.Arbitrary<JournalEntry> =>
  fc.record(
    {
      address: fc.constant(target),
      seq: fc.nat(),
      position: fc.maxSafeInteger().map(Math.abs),
      at: fc.oneof(fc.constant(1_700_000_000_000), fc.double({ min: 1, max: 2e12, noNaN: true })),
      command: anyCommand(value),
      outcome: fc.constantFrom('applied' as const, 'failed' as const),
      value: value.filter(one => one !== undefined),
      error: fc.constant({ name: 'E', message: 'm\n', details: { $odd: 1 } }),
      digest: fc.string(),
    },
    { requiredKeys: ['address', 'seq', 'position', 'at', 'command', 'outcome'] },
  ) as fc.Arbitrary<JournalEntry>

function stored(entry: JournalEntry): Buffer {
  const writer = plainWriter()
  writeEntry(writer, entry)
  return writer.since(0)
}

/** The long form of an entry's JSON, built from the decoded entry. */
function shown(bytes: Buffer): string {
  const { seq, position, at, command, outcome, value, error } = unpackEntry(bytes)
  const orNull = (one: unknown) => (one === undefined ? 'null' : toJson(one))
  return `[${seq},${position},${at},"${command.kind}","${outcome}",${toJson(commandAsEvent(command))},${orNull(value)},${orNull(error)}]`
}

/** The short form, in which an entry of plain values is written. */
function shownShort(bytes: Buffer): string {
  const { seq, position, at, command, outcome, value = null, error } = unpackEntry(bytes)
  const event = toJson(commandAsEvent(command))
  let middle = `"${command.kind}","${outcome}",${event}`
  if (outcome === 'applied' && command.kind === 'message') middle = `0,0,${event}`
  if (outcome === 'applied' && command.kind === 'result' && command.outcome.status === 'done')
    middle = `1,${toJson([command.token.id, command.token.attempt])},${toJson(command.outcome.output)}`
  return `[${seq},${position},${at},${middle},${toJson(value)}${error === undefined ? '' : `,${toJson(error)}`}]`
}

const json = new HistoryJson()

function assertPage(entries: readonly Buffer[]): void {
  const page = json.page(entries).toString()
  const lines = page.slice(1, -1).split(',\n')
  const expected = entries.map((bytes, at) => (lines[at] === shown(bytes) ? shown(bytes) : shownShort(bytes)))
  assert.equal(page, `[${expected.join(',\n')}]`)
}

suite('a page of history is the JSON of its entries, each on a line', () => {
  for (const [what, value] of [
    ['of plain values', plainValue],
    ['of any value that can be stored', anyValue],
  ] as const)
    test(what, () =>
      fc.assert(
        fc.property(fc.array(anyEntry(value), { minLength: 1, maxLength: 4 }), entries => {
          assertPage(entries.map(stored))
        }),
        { numRuns: runs(800) },
      ),
    )

  test('of texts of megabytes, each character escaped', () => {
    const command: Command = {
      kind: 'message',
      commandId: 'c',
      target,
      event: { type: 'E', body: '\u0001"'.repeat(300_000) },
    }
    const bytes = stored({ address: target, seq: 1, position: 1, at: 1, command, outcome: 'applied' })
    assertPage([bytes])
    assertPage([bytes.subarray(0)])
  })
})

test('the view of histories shows the short form as it shows the long one', async t => {
  const { path, remove } = temporaryDirectory()
  const db = connect(join(path, 'journal.db'), { readOnly: false, durability: 'normal', bytesMax: undefined })
  t.after(() => {
    db.close()
    remove()
  })
  migrate(db, false)
  db.exec(`INSERT INTO actor (no, address, status, version, seq, position, at, states, tags, owes, checksum, record, kind)
    VALUES (1, '${target}', 'active', '1', 1, 1, 1, '', '[]', 0, 0, x'', 1)`)
  const write = db.prepare('INSERT OR REPLACE INTO page VALUES (1, 1, 1, CAST(? AS TEXT))')
  const read = db.prepare('SELECT * FROM history')
  let saved = 0
  await fc.assert(
    fc.property(fc.array(anyEntry(plainValue), { minLength: 1, maxLength: 4 }), entries => {
      const bytes = entries.map(stored)
      const long = Buffer.from(`[${bytes.map(shown).join(',\n')}]`)
      const [expected, found] = [long, json.page(bytes)].map(page => {
        write.run(page)
        return { rows: read.all(), bytes: page.length }
      })
      assert.deepEqual(found!.rows, expected!.rows)
      saved += expected!.bytes - found!.bytes
    }),
    { numRuns: runs(800) },
  )
  assert.ok(saved > 0)
})

test('a large result is omitted with its size, wherever its entry has special values', async () => {
  const token = { actor: target, incarnation: 1, id: 'query', epoch: 0, task: 0, attempt: 1 }
  await fc.assert(
    fc.property(anyEntry(anyValue), fc.oneof(anyValue, fc.date()), (around, value) => {
      const output = { value, change: -1, text: 'x'.repeat(5_000) }
      const command: Command = {
        kind: 'result',
        commandId: 'c',
        target,
        token,
        outcome: { status: 'done', output },
      }
      const bytes = stored({ ...around, command, edition: 2 })
      const [, , , kind, , shownEvent] = JSON.parse(json.page([bytes]).toString())[0]
      // The short form of a result has the output in place of the event.
      assert.deepEqual(kind === 1 ? shownEvent : shownEvent.output, { $omitted: encodedLength(output) })
    }),
    { numRuns: runs(800) },
  )
})

test('a large input or event is omitted with its size, wherever its entry has special values', async () => {
  await fc.assert(
    fc.property(anyEntry(anyValue), fc.oneof(anyValue, plainValue), (around, value) => {
      const fields = { value, change: -1, text: 'x'.repeat(5_000) }
      const shown = (command: Command): unknown =>
        JSON.parse(json.page([stored({ ...around, command, edition: 2 })]).toString())[0][5]
      assert.deepEqual(shown({ kind: 'start', commandId: 'c', target, input: fields }), {
        type: '$start',
        input: { $omitted: encodedLength(fields) },
      })
      for (const event of [
        { type: 'SET', ...fields },
        { ...fields, type: 'SET' },
      ])
        assert.deepEqual(shown({ kind: 'message', commandId: 'c', target, event }), {
          type: 'SET',
          $omitted: encodedLength(event),
        })
    }),
    { numRuns: runs(400) },
  )
})
