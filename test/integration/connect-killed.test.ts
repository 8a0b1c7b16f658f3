/**
 * A runtime in a child process is killed and restarted, or hangs, while a client in this process asks, waits and
 * follows changes. Nothing is missed or duplicated.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { counter } from '#test/support/control-child.ts'
import { isSoak } from '#test/support/effort.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'

const PROGRAM = new URL('../support/control-child.ts', import.meta.url)
const KILLS = isSoak ? 5 : 2
const SENDERS = 8
const SENDS = 60
const CROWD = 300

const start = (path: string): Promise<ChildProgram> => ChildProgram.start(PROGRAM, [path])

test(`a client survives ${KILLS} kills of its runtime`, async () => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-killed-'))
  let child = await start(path)
  const client = await connect({ actors: [counter], path, limits: testLimits })
  try {
    const c = client.actor(counter, 'c')
    const total = SENDERS * SENDS

    const followed: number[] = []
    let kills = 0
    let killing = Promise.resolve()
    const again = async () => {
      await child.end()
      child = await start(path)
    }
    const following = (async () => {
      for await (const { seq } of c.changes({ afterSeq: 0 })) {
        followed.push(seq)
        if (seq === total + 1) return
      }
    })()
    const waiting = c.waitFor(s => s.context.n === total, { timeoutMs: TIMEOUT_MS })

    const answers = await Promise.all(
      Array.from({ length: SENDERS }, async (_, sender) => {
        const seen: number[] = []
        for (let n = 0; n < SENDS; n++) {
          const { snapshot } = await c.ask(
            { type: 'ADD', n: 1 },
            { id: `${sender}-${n}`, timeoutMs: TIMEOUT_MS },
          )
          seen.push(snapshot.seq)
          if (kills < KILLS && snapshot.seq > (kills + 1) * (total / (KILLS + 2))) {
            kills++
            killing = killing.then(again)
          }
        }
        return seen
      }),
    )
    assert.equal((await waiting).context.n, total)
    await following
    await killing

    assert.equal(kills, KILLS)
    const whole = Array.from({ length: total + 1 }, (_, n) => n + 1)
    assert.deepEqual(followed, whole, 'each state was followed once, in order')
    const answered = answers.flat().sort((a, b) => a - b)
    assert.deepEqual(answered, whole.slice(1), 'each ask was answered from an entry of its own')
    const ids = (await historyOf(c)).map(one => one.command.commandId)
    assert.equal(new Set(ids).size, ids.length, 'no id was applied twice')
    assert.equal((await c.getSnapshot())?.context.n, total)
  } finally {
    await client[Symbol.asyncDispose]()
    await child.end()
    rmSync(path, { recursive: true, force: true, maxRetries: 20 })
  }
})

for (const round of isSoak ? [1, 2, 3] : [2])
  test(`hundreds of asks to one actor are applied once across a kill, round ${round}`, async () => {
    const path = mkdtempSync(join(tmpdir(), 'perdure-crowd-'))
    let child = await start(path)
    const client = await connect({ actors: [counter], path, limits: testLimits })
    try {
      const c = client.actor(counter, 'c')
      await c.send({ type: 'ADD', n: 0 })
      let answered = 0
      let again: Promise<void> | undefined
      const asks = Array.from({ length: CROWD }, async (_, n) => {
        await c.ask({ type: 'ADD', n: 1 }, { id: `b${n}`, timeoutMs: TIMEOUT_MS })
        // Kill it midway, while many asks are in flight and more are queued.
        if (++answered === 20 * round)
          again = child.end().then(async () => {
            child = await start(path)
          })
      })
      await Promise.all(asks)
      await again
      assert.ok(again !== undefined, 'it was killed')
      assert.equal((await c.getSnapshot())?.context.n, CROWD)
    } finally {
      await client[Symbol.asyncDispose]()
      await child.end()
      rmSync(path, { recursive: true, force: true, maxRetries: 20 })
    }
  })

test('a client detects a hung runtime, and a resent command is applied once', async () => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-hung-'))
  const child = await start(path)
  // `connect` must get its response within `remoteReplyMsMax` too.
  const limits = { askTimeoutMs: 300, remoteReplyMsMax: 4_000, remoteAwayMsMax: 300 }
  const client = await connect({ actors: [counter], path, limits: testLimits })
  const impatient = await connect({ actors: [counter], path, limits })
  try {
    await client.actor(counter, 'c').send({ type: 'ADD', n: 1 })
    const c = impatient.actor(counter, 'c')
    child.process.kill('SIGSTOP')
    await assert.rejects(c.send({ type: 'ADD', n: 1 }, { id: 'x' }), {
      code: 'Unavailable',
      retryable: true,
      message: /did not respond within 4300 ms.*same id/,
    })
    await assert.rejects(c.getSnapshot(), { code: 'Unavailable', retryable: true })
    child.process.kill('SIGCONT')
    const patiently = client.actor(counter, 'c')
    const { snapshot } = await patiently.ask({ type: 'ADD', n: 1 }, { id: 'x' })
    assert.equal(snapshot.context.n, 2)
    assert.equal((await historyOf(patiently)).length, 3)
  } finally {
    await impatient[Symbol.asyncDispose]()
    await client[Symbol.asyncDispose]()
    await child.end()
    rmSync(path, { recursive: true, force: true, maxRetries: 20 })
  }
})
