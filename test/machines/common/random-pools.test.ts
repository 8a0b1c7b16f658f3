import assert from 'node:assert/strict'
import { randomBytes, randomFillSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runInThisContext } from 'node:vm'
import { assign, createMachine } from 'xstate'
import { runDeterministically } from '#machines/index.ts'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const FILLS: Record<string, (size: number) => Buffer> = {
  getRandomValues: size => crypto.getRandomValues(Buffer.alloc(size)),
  randomFillSync: size => randomFillSync(Buffer.alloc(size)),
  randomBytes: size => randomBytes(size),
}

/** Hands out ids as nanoid does. */
function library(fill: (size: number) => Buffer): () => string {
  let pool: Buffer | undefined
  let used = 0
  return () => {
    pool ??= fill(16 * 128)
    used += 16
    return pool.toString('hex', used - 16, used)
  }
}

function warnings() {
  const messages: string[] = []
  return {
    messages,
    logger: { warn: (_: object, message: string) => void messages.push(message), error() {} },
  }
}

for (const [name, fill] of Object.entries(FILLS))
  test(`a pool that a step has filled by ${name} has other bytes after each run of the step`, () => {
    const [first, second] = [library(fill), library(fill)].map(newId => ({
      inStep: runDeterministically({ at: 1, seed: 1 }, newId),
      after: newId(),
    }))
    assert.equal(first?.inStep, second?.inStep)
    assert.notEqual(first?.after, second?.after)
  })

function fillBuffer(buffer: Buffer<ArrayBuffer>): void {
  crypto.getRandomValues(buffer.subarray(0))
}

function unpooledBytes(size: number): string {
  if (size < 0) throw new RangeError('Wrong ID size')
  const buffer = Buffer.alloc(size)
  fillBuffer(buffer)
  return buffer.toString('hex')
}

/** Hands out ids as nanoid 6 does, with the texts by which that is recognized. */
function libraryWithString(): (size: number) => string {
  let pool = ''
  return size => {
    if (size < 0) throw new RangeError('Wrong ID size')
    if (pool === '') {
      const buffer = Buffer.alloc(16 * size)
      fillBuffer(buffer)
      pool = buffer.toString('latin1')
    }
    const id = pool.slice(0, size)
    pool = pool.slice(size)
    return id
  }
}

test('a pool that is kept as a string never gets the bytes of a step, while other callers do', () => {
  const [first, second] = [libraryWithString(), libraryWithString()].map(newId => ({
    inStep: runDeterministically({ at: 1, seed: 1 }, () => newId(7) && unpooledBytes(64)),
    after: newId(21),
  }))
  assert.equal(first?.inStep, second?.inStep)
  assert.notEqual(first?.after, second?.after)
})

test('a pool that is kept as a string is recognized in a file that a loader has transformed', t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-pool-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const filename = join(folder, 'ids.js')
  const source = `${fillBuffer}
    ${libraryWithString}
    function random(size) { const bytes = Buffer.alloc(size); fillBuffer(bytes); return bytes }`
  writeFileSync(filename, source)
  const load = () =>
    runInThisContext(`${'\n'.repeat(99)}${source};[libraryWithString(), random]`, { filename })
  const [first, second] = [load(), load()].map(([newId, random]) => ({
    inStep: runDeterministically({ at: 1, seed: 1 }, () => newId(7) && random(64)),
    after: newId(21),
  }))
  assert.deepEqual(first?.inStep, second?.inStep)
  assert.notEqual(first?.after, second?.after)
})

test('a service gets other ids from the pool after a workflow was replayed, with one warning', async () => {
  let newId = library(FILLS.getRandomValues!)
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    *run({ receive }) {
      const id = newId()
      yield* receive('GO')
      yield* receive('GO')
      return id
    },
  })
  const { messages, logger } = warnings()
  // As in production, no step is compared with its replay, which would suspend this workflow.
  await using runtime = new VirtualTimeRuntime({ actors: [order], logger, isFrozen: false })
  await runtime.actor(order, 'o').start()
  const tokens = [newId()]
  await runtime.actor(order, 'o').send({ type: 'GO' })
  tokens.push(newId())
  assert.equal(messages.filter(message => message.includes('nanoid')).length, 1)
  await runtime.crash()
  newId = library(FILLS.getRandomValues!)
  await runtime.actor(order, 'o').send({ type: 'GO' })
  tokens.push(newId(), newId())
  assert.equal(new Set([...tokens, await runtime.actor(order, 'o').output()]).size, 5)
})

test('a pool gets real bytes also if the workflow fills many smaller buffers after it', async () => {
  const tokenAfterStart = async () => {
    const newId = library(FILLS.getRandomValues!)
    const keys = defineWorkflow({
      type: 'keys',
      version: '1',
      *run({ sleep }) {
        const own = [newId(), ...Array.from({ length: 40 }, () => randomBytes(128))]
        yield* sleep('1h')
        return own.length
      },
    })
    await using runtime = await createTestRuntime({ actors: [keys], logger: warnings().logger })
    await runtime.actor(keys, 'k').start()
    return newId()
  }
  assert.notEqual(await tokenAfterStart(), await tokenAfterStart())
})

test('a workflow that keeps large buffers of its own sees the same bytes in every step and in a replay', async () => {
  const keys = defineWorkflow({
    type: 'keys',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    context: { seen: [] as string[] },
    *run({ receive, context }) {
      const own = Array.from({ length: 20 }, () => randomBytes(256))
      own.push(randomFillSync(own[19]!.subarray(64)))
      for (;;) {
        context.seen.push(Buffer.concat(own).toString('hex'))
        yield* receive('GO')
      }
    },
  })
  await using runtime = await createTestRuntime({ actors: [keys], logger: warnings().logger })
  await runtime.actor(keys, 'k').start()
  await runtime.actor(keys, 'k').send({ type: 'GO' })
  const { snapshot: live } = await runtime.actor(keys, 'k').ask({ type: 'GO' })
  await runtime.crash()
  const { snapshot: replayed } = await runtime.actor(keys, 'k').ask({ type: 'GO' })
  assert.equal(replayed.context.seen.length, 4)
  assert.equal(new Set([...live.context.seen, ...replayed.context.seen]).size, 1)
})

test("a large buffer in a machine's context keeps the bytes of its step, without a warning", async () => {
  const machine = createMachine({
    context: {} as { keys?: Map<string, Uint8Array>; hex?: string },
    entry: assign(() => {
      const key = crypto.getRandomValues(new Uint8Array(512))
      return { keys: new Map([['a', key]]), hex: Buffer.from(key).toString('hex') }
    }),
  })
  const vault = defineMachine({ type: 'vault', version: '1', machine })
  const { messages, logger } = warnings()
  await using runtime = await createTestRuntime({ actors: [vault], logger })
  const { context } = (await runtime.actor(vault, 'v').start(undefined)).snapshot
  assert.equal(Buffer.from(context.keys!.get('a')!).toString('hex'), context.hex)
  assert.deepEqual(messages, [])
})

/** The warnings of a workflow that keeps a value in its context, and is replayed as in production. */
async function warningsOf(draw: () => unknown): Promise<string[]> {
  const keeping = defineWorkflow({
    type: 'keeping',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    context: {} as { value?: unknown },
    *run({ receive, context }) {
      context.value = draw()
      for (;;) yield* receive('GO')
    },
  })
  const { messages, logger } = warnings()
  await using runtime = new VirtualTimeRuntime({ actors: [keeping], logger, isFrozen: false })
  await runtime.actor(keeping, 'k').start()
  await runtime.crash()
  await runtime.actor(keeping, 'k').ask({ type: 'GO' })
  await runtime.actor(keeping, 'k').ask({ type: 'GO' })
  return messages
}

test('a pool in a bundle that was deleted or replaced causes a warning', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-pool-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  writeFileSync(join(folder, 'replaced.js'), '// the next release')
  for (const name of ['deleted.js', 'replaced.js']) {
    const load = runInThisContext(`${fillBuffer};(${libraryWithString})`, { filename: join(folder, name) })
    assert.match((await warningsOf(() => load()(6))).join(), /deleted, replaced/)
  }
})

test('a TypeScript file that a loader has transformed fills a Buffer without a warning', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-pool-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const [filename, code] = [join(folder, 'orders.ts'), '() => crypto.getRandomValues(Buffer.alloc(16))']
  writeFileSync(filename, `${'// A loader removes comments.\n'.repeat(5)}${code}`)
  assert.deepEqual(await warningsOf(runInThisContext(code, { filename })), [])
})

test('a replay that changes the context of a workflow causes one warning', async () => {
  const span: { id?: number } = {}
  const messages = await warningsOf(() => {
    span.id ??= Math.random()
    return Math.random()
  })
  assert.equal(messages.length, 1)
  assert.match(messages.join(), /a replay has changed the workflow's context/)
  const same = () => [randomBytes(256), new Date(), new Map([[1, new RangeError('late')]]), undefined]
  assert.doesNotMatch((await warningsOf(same)).join(), /a replay has changed/)
})

test('a condition of receive sees the bytes that its workflow has drawn', async () => {
  const challenge = defineWorkflow({
    type: 'challenge',
    version: '1',
    types: { events: {} as { type: 'ANSWER'; hex: string } },
    context: { hex: '' },
    *run({ receive, context }) {
      const bytes = randomBytes(256)
      context.hex = bytes.toString('hex')
      yield* receive('ANSWER', { where: ({ hex }) => hex === bytes.toString('hex') })
    },
  })
  await using runtime = await createTestRuntime({ actors: [challenge], logger: warnings().logger })
  const handle = runtime.actor(challenge, 'c')
  const { hex } = (await handle.start()).snapshot.context
  assert.equal((await handle.ask({ type: 'ANSWER', hex })).snapshot.status, 'done')
})

test('a step that may fill a pool from Math.random causes one warning, and many small steps none', async () => {
  const drawing = defineWorkflow({
    type: 'drawing',
    version: '1',
    *run({ sleep }, length: number) {
      const pool = Array.from({ length }, () => Math.random())
      yield* sleep('1d')
      return pool
    },
  })
  const { messages, logger } = warnings()
  await using rt = await createTestRuntime({ actors: [drawing], logger })
  for (const key of ['a', 'b', 'c']) await rt.actor(drawing, key).start(100)
  assert.equal(messages.length, 0)
  for (const key of ['d', 'e']) await rt.actor(drawing, key).start(256)
  assert.equal(messages.length, 1)
  assert.match(messages.join(), /Math\.random 128 times/)
})
