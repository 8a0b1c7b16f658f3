/** Blobs in the journal's files: stored once, in backups and compactions, and gone with their last holder. Also on workers and over HTTP. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import Database from 'better-sqlite3'
import { limits } from '#actors/limits/limits.ts'
import { thisProcess } from '#runtime/compose.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { openDataDirectory } from '#runtime/core/shard/data-directory.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { activity, type Client, createRuntime, createWorker, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { bytesOf, gone, report, sha256, shelf, shelfWith } from '#test/support/blob-actors.ts'
import { isFull } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const MB = 1_000_000

function directory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

function query(path: string, sql: string): unknown {
  const db = new Database(join(path, 'journal.db'), { readonly: true })
  try {
    return db.prepare(sql).pluck().get()
  } finally {
    db.close()
  }
}

const storedBytes = (path: string) => query(path, 'SELECT coalesce(sum(length(bytes)), 0) FROM blob_chunk')

async function urlOf(t: TestContext, runtime: { handler: RequestListener }): Promise<string> {
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('a 50 MB file passes three steps, a crash and a backup, is stored once, and is erased', async t => {
  const size = isFull ? 50 * MB : 5 * MB
  const expected = await sha256(bytesOf('secret-', size))
  const [path, copy] = [directory(t), join(directory(t), 'backup')]
  {
    await using runtime = await createRuntime({ actors: [report], path, limits: testLimits })
    await runtime
      .actor(report, 'r')
      .start({ text: 'secret-', size }, { until: state => state.context.file !== undefined })
    ;(runtime as EmbeddedRuntime).restart()
    await runtime.backup(copy)
  }
  for (const from of [path, copy]) {
    await using runtime = (await createRuntime({
      actors: [report],
      path: from,
      limits: testLimits,
    })) as EmbeddedRuntime
    if (from === copy) await runtime.resume()
    const actor = runtime.actor(report, 'r')
    await actor.send({ type: 'GO' })
    const output = (await actor.output())!
    assert.deepEqual([output.hash, await sha256(output.copy)], [expected, expected])
    await runtime.compact()
    assert.equal(storedBytes(from), size)
    assert.ok(statSync(join(from, 'journal.db')).size < size + MB)
    assert.ok((query(from, 'SELECT length(record) FROM actor') as number) < 2_000)
    assert.deepEqual(
      verifyJournal(runtime.shard.journal, runtime.bindings, runtime.service.limits).differences,
      [],
    )
    assert.notDeepEqual(filesWith(from, 'secret-secret-'), [])
    await actor.erase()
    assert.deepEqual(filesWith(from, 'secret-secret-'), [])
  }
})

test('blobs that are stored and released during compactions are kept and deleted as without them', async t => {
  const path = directory(t)
  await using runtime = await createRuntime({ actors: [shelf], path, limits: { compactInPlaceBytesMax: 1 } })
  const texts: string[] = []
  await runtime.actor(shelf, 'erased').start({ item: new Blob(['released']) })
  let isDone = false
  const compacted = Promise.all([runtime.compact(), runtime.actor(shelf, 'erased').erase()]).finally(() => {
    isDone = true
  })
  while (!isDone) {
    texts.push(`text ${texts.length}`)
    await runtime.actor(shelf, texts.at(-1)!).start({ item: new Blob([texts.at(-1)!]) })
  }
  await compacted
  for (const text of texts)
    assert.equal(await (await runtime.actor(shelf, text).getSnapshot())!.context.item!.text(), text)
  assert.equal(storedBytes(path), texts.join('').length)
})

test('retention and a pruned history release blobs; the state still holds its own', async () => {
  const brief = shelfWith({ type: 'brief', retainMs: 60_000, keep: { entries: 2 } })
  await using runtime = await createTestRuntime({ actors: [brief] })
  const actor = runtime.actor(brief, 'b')
  const put = async (text: string) =>
    (await actor.ask({ type: 'PUT', item: new Blob([text]) })).snapshot.context.item!
  const [replaced, current] = [await put('replaced'), await put('current')]
  for (let n = 0; n < 6; n++) await actor.send({ type: 'NOTE', text: '' })
  const advanceUntilGone = (blob: Blob) =>
    until(async () => {
      await runtime.advance(60_000)
      return blob.text().then(
        () => undefined,
        error => error.code as string,
      )
    })
  assert.equal(await advanceUntilGone(replaced), 'NotFound')
  await runtime.crash()
  await runtime.compact()
  assert.equal(await current.text(), 'current')
  await actor.send({ type: 'END' })
  assert.equal(await advanceUntilGone(current), 'NotFound')
})

/** Sends a request for the blob with that text, and resolves with the status. */
async function requestBlob(client: Client, method: string, text: string): Promise<number> {
  const url = `http://localhost/blobs/${await sha256(Buffer.from(text))}`
  const response = await client.fetch(new Request(url, { method, ...(method === 'PUT' && { body: text }) }))
  await response.arrayBuffer()
  return response.status
}

for (const method of ['PUT', 'HEAD'])
  test(`after a ${method} a blob outlasts a crash, its last holder and the daily compaction, for blobUnusedMs`, async () => {
    const brief = shelfWith({ type: 'brief', retainMs: 1 })
    await using runtime = await createTestRuntime({ actors: [brief], limits: { retentionEraseMs: '1m' } })
    const old = runtime.actor(brief, 'old')
    const { item } = (await old.start({ item: new Blob(['terms']) })).snapshot.context
    await runtime.advance('1h')
    assert.equal(await requestBlob(runtime, method, 'terms'), 200)
    await runtime.crash()
    await old.send({ type: 'END' })
    for (let minutes = 0; minutes < 14; minutes++) await runtime.advance('1m')
    await runtime.compact()
    assert.equal(await old.getSnapshot(), undefined)
    assert.equal(await requestBlob(runtime, 'GET', 'terms'), 200)
    await runtime.advance('1m')
    await gone(item!)
  })

test('when the time of one unused blob ends, a blob that was stored later stays', async () => {
  await using runtime = await createTestRuntime({ actors: [report], limits: { blobUnusedMs: '15m' } })
  for (const text of ['earlier', 'later']) {
    const refused = runtime.actor(report, 'none').send({ type: 'GO', item: new Blob([text]) })
    await assert.rejects(refused, { code: 'NotFound' })
    await runtime.advance('10m')
  }
  await runtime.compact()
  assert.equal(await requestBlob(runtime, 'GET', 'earlier'), 404)
  assert.equal(await requestBlob(runtime, 'GET', 'later'), 200)
})

test('a blob outlasts its last holder for blobUnusedMs, although another actor was erased meanwhile', async () => {
  const brief = shelfWith({ type: 'brief', retainMs: 1 })
  await using runtime = await createTestRuntime({ actors: [brief], limits: { blobUnusedMs: '1h' } })
  const [holder, other] = [runtime.actor(brief, 'holder'), runtime.actor(brief, 'other')]
  await holder.start({ item: new Blob(['terms']) })
  await other.start({})
  await other.erase()
  await holder.send({ type: 'END' })
  await runtime.advance('5m')
  assert.equal(await holder.getSnapshot(), undefined)
  await runtime.compact()
  assert.equal(await requestBlob(runtime, 'GET', 'terms'), 200)
})

test("an erasure deletes a blob that its actor's history has just lost, and leaves an upload", async t => {
  const profile = shelfWith({ type: 'profile', keep: { entries: 2 } })
  const path = directory(t)
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [profile],
    path,
    limits: { retentionSweepMs: 10 },
  })
  const ann = runtime.actor(profile, 'ann')
  for (const text of ['secret-1', 'secret-2']) await ann.send({ type: 'PUT', item: new Blob([text]) })
  for (let n = 0; n < 6; n++) await ann.send({ type: 'NOTE', text: '' })
  await until(() => assert.rejects(ann.getSnapshot({ atSeq: 3 }), /begins at entry/).then(() => true))
  await runtime.compact()
  assert.equal(await requestBlob(runtime, 'GET', 'secret-1'), 200)
  await requestBlob(runtime, 'PUT', 'of another')
  await ann.erase()
  assert.deepEqual(filesWith(path, 'secret-'), [])
  assert.equal(await requestBlob(runtime, 'GET', 'of another'), 200)
})

test("a worker's result keeps a blob that it has found, whose last holder expires before the report", async t => {
  let runs = 0
  const print = activity(async () => new Blob([`terms ${++runs}`]), { queue: 'files' })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { print },
    *run({ print }) {
      return yield* print()
    },
  })
  const brief = shelfWith({ type: 'brief', retainMs: 1 })
  const options = { actors: [order, brief], path: directory(t), queues: 'elsewhere' } as const
  {
    await using longAgo = await createRuntime({ ...options, limits: { blobUnusedMs: 1 } })
    await longAgo.actor(brief, 'old').start({ item: new Blob(['terms 1']) })
  }
  await using runtime = await createRuntime({
    ...options,
    authorize: () => true,
    limits: { retentionSweepMs: 10 },
  })
  const old = runtime.actor(brief, 'old')
  const expire = async () => {
    await old.send({ type: 'END' })
    await until(async () => (await old.getSnapshot()) === undefined || undefined)
    await runtime.compact()
  }
  let expired: Promise<void> | undefined
  const url = await urlOf(t, {
    async handler(request, response) {
      if (request.url!.includes('report') && runs > 0) expired ??= expire()
      await expired
      runtime.handler(request, response)
    },
  })
  await using _ = await createWorker({ url, queue: 'files', activities: { print } })
  await runtime.actor(order, 'o').start()
  assert.equal(await (await runtime.actor(order, 'o').output()).text(), 'terms 1')
  assert.equal(await old.getSnapshot(), undefined)
})

test('a blob that is stored while a compaction copies the journal is kept for blobUnusedMs', async t => {
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [report],
    path: directory(t),
    limits: { compactInPlaceBytesMax: 1 },
    async aroundCompaction(rewrite) {
      const refused = runtime.actor(report, 'none').send({ type: 'GO', item: new Blob([texts.shift()!]) })
      await assert.rejects(refused, { code: 'NotFound' })
      await rewrite()
    },
  })
  const texts = ['first', 'second']
  while (texts.length > 0) await runtime.compact()
  assert.equal(await requestBlob(runtime, 'GET', 'first'), 200)
})

test('virtual time waits for blobs, and reading an input counts as no silence', async () => {
  const size = activity(async ({ input }: { input: Blob }) => input.size, {
    heartbeatMs: 1,
    retry: { attempts: 1 },
  })
  const measuring = defineWorkflow({
    type: 'measuring',
    version: '1',
    actors: { size },
    *run({ size }, item: Blob) {
      return yield* size(item)
    },
  })
  const item = new Blob([bytesOf('slow', 3 * MB)])
  await using skipping = await createTestRuntime({ actors: [measuring], skipTime: true })
  await skipping.actor(measuring, 'm').start(item)
  assert.equal(await skipping.actor(measuring, 'm').output(), item.size)

  await using runtime = await createTestRuntime({ actors: [shelf] })
  const sent = runtime.actor(shelf, 'a').send({ type: 'PUT', item })
  await runtime.advance(0)
  assert.deepEqual((await runtime.actor(shelf, 'a').getSnapshot())?.context.log, [`${item.size} `])
  await sent
})

test('without space a send is refused, and a result waits without another attempt', async t => {
  const path = directory(t)
  let attempts = 0
  const make = activity(async () => new Blob([bytesOf(`attempt ${++attempts}`, 2 * MB)]))
  const making = defineWorkflow({
    type: 'making',
    version: '1',
    actors: { make },
    *run({ make }) {
      return yield* make()
    },
  })
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => void warnings.push(message), error() {} }
  const deps = { clock: new SystemClock(), limits, logger }
  await using runtime = new EmbeddedRuntime({
    ...deps,
    actors: [shelf, making],
    mintId: mintCommandId,
    openJournal: () =>
      openDataDirectory({ ...deps, path, holder: thisProcess(), ownThread: true, bytesMax: 4 * MB }),
  })
  const put = (key: string) => runtime.actor(shelf, key).start({ item: new Blob([bytesOf(key, 2.5 * MB)]) })
  await put('a')
  await assert.rejects(put('b'), { code: 'JournalFull', retryable: true })
  await runtime.actor(making, 'm').start(undefined)
  await until(() => warnings.find(message => /blob could not be read or stored/.test(message)))
  await runtime.actor(shelf, 'a').erase()
  assert.equal(
    await sha256(await runtime.actor(making, 'm').output()),
    await sha256(bytesOf('attempt 1', 2 * MB)),
  )
  assert.equal(storedBytes(path), 2 * MB)
})

test('a blob that no commit names is collected', async t => {
  const path = directory(t)
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [report],
    path,
    limits: { blobUnusedMs: 50 },
  })
  const refused = runtime.actor(report, 'never started').send({ type: 'GO', item: new Blob(['refused']) })
  await assert.rejects(refused, { code: 'NotFound' })
  const body = Buffer.from('never sent')
  const { status } = await fetch(`${await urlOf(t, runtime)}/blobs/${await sha256(body)}`, {
    method: 'PUT',
    body,
  })
  assert.equal(status, 200)
  await until(() => query(path, 'SELECT count(*) FROM blob') === 0 || undefined)
  assert.equal(storedBytes(path), 0)
})

test('a blob of another runtime is copied, and a stored one behaves as a Blob', async t => {
  await using first = await createRuntime({ actors: [shelf], path: directory(t) })
  await using second = await createRuntime({ actors: [shelf], path: directory(t) })
  const bytes = bytesOf('slices', 3 * MB)
  const item = (await first.actor(shelf, 'a').start({ item: new Blob([bytes]) })).snapshot.context.item!
  await second.actor(shelf, 'a').start({ item })
  await first.stop()
  for (const range of [[], [5], [-7], [MB, 2.5 * MB], [9, 3], [0, 9 * MB], [-9 * MB, -2]] as [
    number?,
    number?,
  ][])
    assert.ok(bytes.subarray(...range).equals(await item.slice(...range).bytes()), `slice(${range})`)
  const { snapshot } = await second.actor(shelf, 'b').start({ item: item.slice(4, 10, 'text/plain') })
  assert.equal(await snapshot.context.item!.text(), 'esslic')
  assert.throws(() => new Blob([item]), /use new Blob\(\[await blob.arrayBuffer\(\)\]\)/)
  const file = (await second.actor(shelf, 'c').start({ item: new File(['x'], 'x.txt') })).snapshot.context
    .item
  assert.match(inspect(file), /^File {.*size: 1,.*name: 'x.txt'/s)
  await second.stop()
  await assert.rejects(item.text(), {
    code: 'Unavailable',
    message: /before its runtime or client is closed/,
  })
})

test('a blob is read to its end while another runtime with the same bytes stops', async t => {
  await using first = await createRuntime({ actors: [shelf], path: directory(t) })
  await using second = await createRuntime({ actors: [shelf], path: directory(t) })
  const bytes = bytesOf('both', 3 * MB)
  await first.actor(shelf, 'a').start({ item: new Blob([bytes]) })
  const { snapshot } = await second.actor(shelf, 'a').start({ item: new Blob([bytes]) })
  const chunks: Uint8Array[] = []
  for await (const chunk of snapshot.context.item!.stream()) {
    chunks.push(chunk)
    await first.stop()
  }
  assert.ok(chunks.length > 1)
  assert.ok(bytes.equals(Buffer.concat(chunks)))
})

test('a read that the stop of its only runtime interrupts does not call the blob deleted', async t => {
  await using own = await createRuntime({ actors: [shelf], path: directory(t) })
  await using _ = await createRuntime({ actors: [shelf], path: directory(t) })
  const { snapshot } = await own.actor(shelf, 'a').start({ item: new Blob([bytesOf('own', 3 * MB)]) })
  await assert.rejects(async () => {
    for await (const _chunk of snapshot.context.item!.stream()) await own.stop()
  }, /is closed/)
})

test('a runtime that shares a directory stores and reads blobs, also once it is the owner', async t => {
  const options = { actors: [shelf], path: directory(t), ifHeld: 'share', limits: testLimits } as const
  await using first = await createRuntime(options)
  await using second = await createRuntime(options)
  await second.actor(shelf, 'a').start({ item: new Blob(['as a client']) })
  await first.stop()
  await second.actor(shelf, 'b').start({ item: new Blob(['as the owner']) })
  const textOf = async (key: string) => (await second.actor(shelf, key).getSnapshot())!.context.item!.text()
  assert.deepEqual([await textOf('a'), await textOf('b')], ['as a client', 'as the owner'])
})

test('damaged bytes are an error, never a result', async t => {
  const path = directory(t)
  await using runtime = await createRuntime({ authorize: () => true, actors: [shelf], path })
  const item = (await runtime.actor(shelf, 'a').start({ item: new Blob(['intact']) })).snapshot.context.item!
  new Database(join(path, 'journal.db')).exec("UPDATE blob_chunk SET bytes = CAST('broken' AS BLOB)").close()
  await assert.rejects(item.text(), /is damaged/)
  const url = `${await urlOf(t, runtime)}/blobs/${await sha256(Buffer.from('intact'))}`
  await assert.rejects(fetch(url).then(response => response.text()))
})

test('an HTTP client uploads a blob, names it in JSON, and downloads it', async t => {
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [shelf],
    path: directory(t),
    limits: { blobBytesMax: 2 * MB },
  })
  const url = await urlOf(t, runtime)
  const bytes = bytesOf('http', 2 * MB)
  const hash = await sha256(bytes)
  const put = (body: Buffer<ArrayBuffer>, to = hash) =>
    fetch(`${url}/blobs/${to}`, { method: 'PUT', body, headers: { 'content-type': 'text/html' } })
  const ask = (item: object) =>
    fetch(`${url}/actors/shelf/a/ask`, {
      method: 'POST',
      body: JSON.stringify({ type: 'PUT', item }),
      headers: { 'content-type': 'application/json' },
    })
  const blob = { $blob: hash, size: bytes.length, type: 'text/html' }
  assert.equal((await ask(blob)).status, 404)
  const refused = [
    await put(Buffer.from('other')),
    await put(bytes, 'short'),
    await put(bytesOf('http', 2 * MB + 1)),
  ]
  assert.deepEqual(
    refused.map(({ status }) => status),
    [400, 400, 413],
  )
  assert.deepEqual(await (await put(bytes)).json(), { ok: true, blob })
  assert.equal((await ask({ ...blob, size: 1 })).status, 400)
  const { snapshot } = (await (await ask(blob)).json()) as { snapshot: { context: object } }
  assert.deepEqual(snapshot.context, { item: blob, log: [`${bytes.length} text/html`] })
  for (const response of [
    await fetch(`${url}/blobs/${hash}`),
    await runtime.fetch(new Request(`${url}/blobs/${hash}`)),
  ]) {
    assert.equal(response.headers.get('content-type'), 'application/octet-stream')
    assert.ok(bytes.equals(new Uint8Array(await response.arrayBuffer())))
  }
})

for (const transport of ['path', 'url'] as const)
  test(`a worker reads and returns blobs by its ${transport}`, async t => {
    const double = activity(async ({ input }: { input: Blob }) => new Blob([input, input]), {
      queue: 'files',
    })
    const doubling = defineWorkflow({
      type: 'doubling',
      version: '1',
      actors: { double },
      *run({ double }, item: Blob) {
        return yield* double(yield* double(item))
      },
    })
    const path = directory(t)
    await using runtime = await createRuntime({
      authorize: () => true,
      actors: [doubling],
      path,
      queues: 'elsewhere',
    })
    const where = transport === 'path' ? { path } : { url: await urlOf(t, runtime) }
    await using _ = await createWorker({ ...where, queue: 'files', activities: { double } })
    const bytes = bytesOf(transport, MB)
    await runtime.actor(doubling, 'd').start(new Blob([bytes]))
    const output = await runtime.actor(doubling, 'd').output()
    assert.equal(await sha256(output), await sha256(Buffer.concat([bytes, bytes, bytes, bytes])))
    await runtime.actor(doubling, 'd').erase()
    await gone(output)
  })
