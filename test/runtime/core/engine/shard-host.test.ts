/**
 * The shard host with a failing journal: every sender gets a reply, and the host keeps running where it can.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, suite, test } from 'node:test'
import Database from 'better-sqlite3'
import { assign, sendTo, setup } from 'xstate'
import { SetupError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { CommandOutcome, Delivery } from '#actors/ports/inbox.ts'
import { openJournal } from '#journal/index.ts'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'
import { ShardHost } from '#runtime/core/engine/shard-host.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { shardFeatures } from '#runtime/features/built-in.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { activity, defineMachine, defineWorkflow, ref } from '#runtime/index.ts'
import { noise } from '#test/support/journal-commits.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

const note = defineMachine({
  version: '1',
  create: () => undefined,
  machine: setup({
    types: { context: {} as { text: string }, events: {} as { type: 'WRITE'; text: string } },
  }).createMachine({
    id: 'note',
    context: { text: '' },
    on: { WRITE: { actions: assign({ text: ({ event }) => event.text }) } },
  }),
})

const textOf = (n: number) => noise(24_000, `${n}`)

suite('a shard host', () => {
  let path: string
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => warnings.push(message), error: () => {} }
  const failed = (error: Error) => assert.fail(error)

  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), 'perdure-host-'))
    warnings.length = 0
  })
  afterEach(() => rmSync(path, { recursive: true, force: true }))

  test('that has no disk space to materialize keeps running and loses nothing', async () => {
    const bounds = { ...limits, settleAfterMs: 0, materializeIntervalMs: 0 }
    let id = 0
    const runtime = new EmbeddedRuntime({
      actors: [note],
      clock: new SystemClock(),
      limits: bounds,
      logger,
      mintId: () => `id-${++id}`,
      openJournal: () =>
        openJournal({
          path,
          limits: bounds,
          bytesMax: 6_000_000,
          holder: { pid: 1, host: 'here', program: 'test', since: 0 },
        }),
      onFailed: failed,
    })
    // The commits hold each text twice, in its event and in the state, and fit. A third copy in the tables does not.
    const kept = Array.from({ length: 100 }, (_, n) => `k${n}`)
    await Promise.all(kept.map((key, n) => runtime.actor(note, key).send({ type: 'WRITE', text: textOf(n) })))
    await until(() => warnings.includes('no disk space to update the tables of the journal') || undefined)
    await runtime.stop()

    const roomy = await createRuntime({ actors: [note], path, logger })
    for (const key of kept) assert.ok(await roomy.actor(note, key).getSnapshot(), key)
    await roomy.actor(note, 'more').send({ type: 'WRITE', text: 'more' })
    await roomy.stop()
  })

  test('answers the last command of poison detection, even if it sends many messages', async () => {
    const spread = defineMachine({
      version: '1',
      create: () => undefined,
      machine: setup({}).createMachine({
        id: 'spread',
        on: {
          GO: {
            actions: Array.from({ length: 9 }, (_, n) =>
              sendTo(ref('note', `k${n}`), () => ({ type: 'WRITE' as const, text: 'from spread' })),
            ),
          },
        },
      }),
    })
    await (await createRuntime({ actors: [spread, note], path, logger })).stop()
    // The file that a killed process leaves behind.
    writeFileSync(join(path, 'holder.json'), '{}')
    const runtime = await createRuntime({
      actors: [spread, note],
      path,
      logger,
      limits: { commitCommandsMax: 2 },
    })
    // Both are admitted together, and are the only commands under poison detection.
    await Promise.all([
      runtime.actor(note, 'other').send({ type: 'WRITE', text: 'first' }),
      runtime.actor(spread, 's').ask({ type: 'GO' }),
    ])
    await runtime.actor(note, 'k8').waitFor(({ seq }) => seq === 2)
    await runtime.stop()
  })

  test('begins no activity while one more crash would make a dead letter of a command', async () => {
    const journal = new MemoryJournal()
    const wasStepped: boolean[] = []
    const work = activity(() => {
      wasStepped.push(journal.read('note/n') !== undefined)
      return new Promise(() => {})
    })
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      actors: { work },
      *run({ work }) {
        yield* work(undefined)
      },
    })
    const begin = (append = (commit: Parameters<MemoryJournal['append']>[0]) => journal.append(commit)) => {
      const host = new ShardHost({
        features: shardFeatures,
        journal,
        log: { append },
        inbox: { shift: () => undefined, size: 0, onArrival() {} },
        bindings: new Bindings([note, job]),
        clock: new SystemClock(),
        limits,
        logger,
        followers: new Followers(error => assert.fail(String(error))),
        onFailed: failed,
      })
      host.start()
      return host
    }
    const [event, attempts] = [{ type: 'WRITE', text: 'healthy' }, limits.poisonAttemptsMax - 1]
    const pending: Command[] = [{ kind: 'message', commandId: 'w', target: 'note/n', event, attempts }]
    const first = begin(commit => journal.append({ ...commit, pending }))
    first.submit({ kind: 'start', commandId: 's', target: 'job/j', input: undefined })
    await until(() => wasStepped.length === 1 || undefined)
    first.kill()
    const second = begin()
    await until(() => wasStepped.length === 2 || undefined)
    second.kill()
    assert.deepEqual(wasStepped, [false, true])
  })

  for (const wasKilled of [false, true])
    test(`with a full journal loses no stream command${wasKilled ? ' after a kill' : ''}`, async () => {
      const bounds = { ...limits, commitCommandsMax: 4, journalFullRetryMs: 1, soloCommandsMax: 2 }
      const journal = new MemoryJournal()
      const settled: string[] = []
      const brought = Array.from({ length: 20 }, (_, n): Delivery => {
        const event = { type: 'WRITE', text: `${n}` }
        const command: Command = { kind: 'message', commandId: `${n}`, target: 'note/n', event }
        const respond = ({ ok }: CommandOutcome) => void settled.push(`${n} ${ok}`)
        return { command, bytes: 1, inboxPosition: { inbox: 'commands', sequence: n + 1, hash: '' }, respond }
      })
      let appends = 0
      const host = new ShardHost({
        features: shardFeatures,
        journal,
        log: {
          append: async commit => {
            // Two of every three appends fail.
            if (appends++ % 3 !== 2) throw new SetupError('JournalFull', 'no room')
            await journal.append(commit)
          },
        },
        inbox: {
          shift: () => brought.shift(),
          get size() {
            return brought.length
          },
          onArrival: () => {},
        },
        bindings: new Bindings([note]),
        clock: new SystemClock(),
        limits: bounds,
        logger: { warn: () => {}, error: () => {} },
        followers: new Followers(error => assert.fail(String(error))),
        onFailed: failed,
        wasKilled,
      })
      host.start()
      await host.whenIdle()
      while (!host.isIdle) await host.whenIdle()
      host.kill()
      const ids = journal.entries('note/n', 0, 1_000).map(({ command }) => command.commandId)
      const all = Array.from({ length: 20 }, (_, n) => `${n}`)
      assert.deepEqual(
        ids.filter(id => !id.endsWith('.start')),
        all,
      )
      assert.deepEqual(
        settled,
        all.map(n => `${n} true`),
      )
      assert.equal(journal.taken()[0]?.sequence, 20)
    })

  test('that cannot read an old entry still answers a repeated command', async () => {
    const before = await createRuntime({ actors: [note], path, logger })
    for (const text of ['one', 'two', 'three'])
      await before.actor(note, 'n').send({ type: 'WRITE', text }, { id: text })
    await before.stop()
    const db = new Database(join(path, 'journal.db'))
    db.exec('UPDATE segment_entries SET bytes = zeroblob(length(bytes)) WHERE number = 2')
    db.close()

    const runtime = await createRuntime({ actors: [note], path, logger, onFailed: failed })
    const again = runtime.actor(note, 'n').ask({ type: 'WRITE', text: 'two' }, { id: 'two' })
    const other = runtime.actor(note, 'other').ask({ type: 'WRITE', text: 'new' })
    assert.deepEqual([(await again).duplicate, (await again).snapshot.context.text], [true, 'three'])
    assert.equal((await other).snapshot.context.text, 'new')
    assert.deepEqual(warnings, [
      'could not read the history: the reply to a repeated command has the current state instead of the original one',
    ])
    await runtime.stop()
  })

  test('answers all concurrent senders of one command id during poison detection', async () => {
    await (await createRuntime({ actors: [note], path, logger })).stop()
    // The file that a killed process leaves behind.
    writeFileSync(join(path, 'holder.json'), '{}')
    const runtime = await createRuntime({ actors: [note], path, logger })
    const n = runtime.actor(note, 'n')
    const click = () => n.send({ type: 'WRITE', text: 'once' }, { id: 'click' })
    const receipts = await Promise.all([click(), click(), click()])
    assert.deepEqual(
      receipts.map(one => one.duplicate),
      [false, true, true],
    )
    assert.equal(new Set(receipts.map(one => one.position)).size, 1)
    await runtime.stop()
  })
})
