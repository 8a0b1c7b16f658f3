/** Continuous backup by the real Litestream, to a replica on the disk. */

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { delimiter, dirname } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { openDatabase } from '#journal/files/database.ts'
import { replicaId } from '#journal/replication/litestream.ts'
import { readByThread } from '#journal/threads/reading-threads.ts'
import { activity, connect, defineWorkflow, type Runtime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { isSoak } from '#test/support/effort.ts'
import { isGone, stateOf } from '#test/support/faults/processes.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { person } from '#test/support/note-taker.ts'
import { findLitestream } from '#test/support/programs.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { NEVER_MS, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until, untilCostly } from '#test/support/until.ts'

const PROGRAM = new URL('../support/replicated-program.ts', import.meta.url)
const LIMITS = { replicaSyncMs: 100, walBytesMax: 256 * 1024, replicaOpenMsMax: 10_000 }
const run = promisify(execFile)
const real = findLitestream() ?? assert.fail('Litestream is not installed: run npm run test:install')
// `perdure restore` looks for it there.
process.env.PATH = `${dirname(real)}${delimiter}${process.env.PATH}`

async function setUp(t: TestContext) {
  const fixture = await BackupFixture.open(t, [person])
  const [program, pidFile] = [fixture.path('litestream'), fixture.path('pid')]
  const script = `#!/bin/sh\n[ "$1" = replicate ] && echo "$4" > '${pidFile}.config' && echo $$ > '${pidFile}.new' && mv '${pidFile}.new' '${pidFile}'\nexec '${real}' "$@"\n`
  writeFileSync(program, script, { mode: 0o700 })
  const replica = `file://${fixture.path('replica')}`
  const download = async (...flags: string[]) => {
    const file = fixture.path('bare.db')
    rmSync(file, { force: true })
    await run(real, ['restore', ...flags, '-o', file, replica])
    return file
  }
  return {
    fixture,
    options: { litestream: { replica, program }, limits: LIMITS, metrics: true },
    pid: () => Number(readFileSync(pidFile, 'utf8')),
    download,
    /** Runs `perdure restore` on the replica. */
    restore: (...words: string[]) => perdure(undefined, 'restore', replica, ...words),
    /** Oldest first. */
    snapshots: () =>
      readdirSync(fixture.path('replica/ltx/9'))
        .filter(name => name.endsWith('.ltx'))
        .sort(),
    /** Has a shell command run before each snapshot. */
    beforeSnapshot: (command: string) =>
      writeFileSync(
        program,
        script.replace('exec ', () => `[ "$5" = -once ] && ${command}\nexec `),
      ),
    /** Waits until the replica's newest transaction is one that began after this call. */
    async synced() {
      const newest = async () => {
        const ids = (await run(real, ['ltx', replica])).stdout.match(/\b[0-9a-f]{16}\b/g) ?? []
        return Number.parseInt(ids.sort().at(-1) ?? '0', 16)
      }
      const local = fixture.path('data/.journal.db-litestream/ltx/0')
      const last = await until(() => (existsSync(local) ? readdirSync(local).sort().at(-1) : undefined))
      // The next one may have read the log already.
      await untilCostly(async () => (await newest()) > Number.parseInt(last, 16) + 1 || undefined)
    },
  }
}

const note = (runtime: Pick<Runtime, 'actor'>, key: string, text: string) =>
  runtime.actor(person, key).send({ type: 'NOTE', text })
const uploadOf = (runtime: Runtime) =>
  untilCostly(async () => /{kind="litestream"} \d/.test(await runtime.metrics()) || undefined)
const contextOf = async (runtime: Runtime, key: string) =>
  (await runtime.actor(person, key).getSnapshot())?.context

test('after a kill and the loss of the directory, the replica has all that was acknowledged before the last sync', async t => {
  const { fixture, options, pid, download, synced } = await setUp(t)
  const path = fixture.path('data')
  /** Each continues on the restore of the one before, and with the same replica. */
  const round = (
    name: string,
    limits: object,
    act: (client: Pick<Runtime, 'actor' | 'compact'>) => Promise<unknown>,
  ) =>
    t.test(name, async t => {
      const settings = { ...options, redact: ['text'], limits: { ...LIMITS, ...limits } }
      const child = await ChildProgram.start(PROGRAM, [path, JSON.stringify(settings)])
      t.after(() => child.end())
      const acknowledged = new Map<string, number>()
      child.output.on('line', line => acknowledged.set(line.slice(0, 1), Number(line.slice(2))))
      {
        await using client = await connect({ actors: [person], path })
        await act(client)
      }
      // The header of the log has a salt, which changes whenever the log is reused.
      const salts = new Set<string>()
      await until(
        () => salts.add(readFileSync(`${path}/journal.db-wal`).toString('hex', 16, 24)).size > 3 || undefined,
      )
      const expected = await until(() => (acknowledged.size === 4 ? [...acknowledged] : undefined))
      await synced()
      await child.end()
      await untilCostly(async () => isGone(await stateOf(pid())) || undefined)
      const pages = `${path}/.journal.db-litestream/ltx`
      assert.ok(existsSync(pages))
      const survivor = await fixture.start('data')
      await survivor.actor(person, 'a').erase()
      await fixture.stopAll()
      assert.ok(!existsSync(pages), "an erasure leaves none of Litestream's copies of pages")
      rmSync(path, { recursive: true })

      await restoreAndResume(await download(), path)
      assert.deepEqual(filesWith(path, 'secret-'), [])
      assert.match((await perdure(path, 'export', 'person/a')).stdout, /\[redacted\]/)
      const runtime = await fixture.start('data')
      for (const [key, notes] of expected) {
        const found = await contextOf(runtime, key)
        assert.ok(found !== undefined && found.notes >= notes, `${key} has ${found?.notes} of ${notes} notes`)
        assert.equal(found.text, `note ${found.notes}`)
      }
      assert.equal(await contextOf(runtime, 'secret-key'), undefined)
      await fixture.stopAll()
      fixture.verify('data')
    })
  await round('under load', {}, async () => {})
  await round('after an erasure', {}, async client => {
    await note(client, 'secret-key', 'secret-text')
    await synced()
    await client.actor(person, 'secret-key').erase()
  })
  await round('after a compaction that replaces the file', { compactInPlaceBytesMax: 1 }, async client => {
    await synced()
    await client.compact()
  })
  assert.deepEqual(fixture.errors, [])
})

test('Litestream is started again when it dies, a stop uploads all, and an earlier moment can be restored', async t => {
  const { fixture, options, pid, download } = await setUp(t)
  await note(await fixture.start('data', options), 'ann', 'early')
  await fixture.stopAll()
  const moment = new Date().toISOString()
  const runtime = await fixture.start('data', options)
  await until(
    async () =>
      /^perdure_backup_age_seconds{kind="litestream"} \d/m.test(await runtime.metrics()) || undefined,
  )
  assert.deepEqual(fixture.errors, [])
  const first = pid()
  // As a cleaner of the temporary directory does.
  rmSync(dirname(readFileSync(fixture.path('pid.config'), 'utf8')), { recursive: true })
  process.kill(first, 'SIGKILL')
  await note(runtime, 'ann', 'late')
  await until(() => pid() !== first || undefined)
  assert.match(fixture.errors.join(), /Litestream has failed/)
  await fixture.stopAll()

  for (const [text, flags] of Object.entries({ early: ['-timestamp', moment], late: [] })) {
    await restoreAndResume(await download(...flags), fixture.path(text))
    const db = openDatabase(fixture.path(`${text}/journal.db`), { readonly: true })
    assert.deepEqual(db.values("SELECT name FROM sqlite_schema WHERE name LIKE '%litestream%'"), [])
    db.close()
    assert.equal((await contextOf(await fixture.start(text), 'ann'))?.text, text)
  }

  await t.test('neither an empty journal nor another one replaces the replica', async () => {
    // What `rm -r data/*` leaves.
    mkdirSync(fixture.path('empty/.journal.db-litestream'), { recursive: true })
    await note(await fixture.start('other'), 'bob', 'other')
    const litestream = { ...options.litestream, replica: `file://${fixture.path('own-replica')}` }
    await fixture.start('replicated', { litestream })
    await fixture.stopAll()
    for (const name of ['empty', 'empty', 'other', 'replicated'])
      await assert.rejects(fixture.start(name, options), {
        code: 'JournalMissing',
        message: /its replica is not/,
      })
  })

  await t.test('a bare journal is taken only by restore, and only if it is whole', async () => {
    const file = await download()
    mkdirSync(fixture.path('copied'))
    copyFileSync(file, fixture.path('copied/journal.db'))
    await assert.rejects(fixture.start('copied'), { code: 'JournalTruncated' })
    const refusal = async (from: string) =>
      (await perdure(undefined, 'restore', from, fixture.path('no'))).stderr
    assert.match(await refusal(fixture.path('data/journal.db')), /is not a bare journal/)
    for (const bytes of [readFileSync(file).subarray(0, -8192), 'no database'.repeat(100), '']) {
      writeFileSync(file, bytes)
      assert.match(await refusal(file), /bare\.db is (damaged|.* not a Perdure journal)/)
    }
    assert.equal(existsSync(fixture.path('no')), false)
  })
})

test('Litestream starts again only on a journal that is locked, although the host has read its files', async t => {
  const { fixture, options, pid, download } = await setUp(t)
  const runtime = await fixture.start('data', options)
  const index = fixture.path('data/journal.db-shm')
  const restarts = {
    killed: () => process.kill(pid(), 'SIGKILL'),
    async 'killed during a read'() {
      const killed = pid()
      process.kill(killed, 'SIGKILL')
      await readByThread(
        fixture.path('data'),
        until(() => fixture.errors.find(error => error.includes('cannot start during'))),
      )
      assert.equal(pid(), killed)
    },
    compacted: () => runtime.compact(),
  }
  for (const [name, restart] of Object.entries(restarts)) {
    const before = pid()
    // Litestream opens the journal at its first sync, and needs the locks until then.
    await until(() => existsSync(fixture.path('data/.journal.db-litestream/ltx/0')) || undefined)
    readFileSync(index)
    await restart()
    await until(() => (pid() > 0 && pid() !== before) || undefined)
    // A connection that finds byte 128 unlocked truncates the index.
    const lock = new RegExp(` ${process.pid} \\S+:${statSync(index).ino} \\d+ 128$`, 'm')
    if (process.platform === 'linux')
      await until(() => lock.test(readFileSync('/proc/locks', 'utf8')) || undefined)
    await note(runtime, 'ann', name)
  }
  await fixture.stopAll()
  await restoreAndResume(await download(), fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'compacted')
})

test('a directory does not overwrite what another has written to its replica since', async t => {
  const { fixture, options, download } = await setUp(t)
  const write = async (name: string) => {
    const runtime = await fixture.start(name, options)
    await note(runtime, 'ann', name)
    await uploadOf(runtime)
    await fixture.stopAll()
  }
  /** A check that takes long ends after the start. */
  const refuses = async (name: string, reason: string) => {
    fixture.errors.length = 0
    await fixture.start(name, options).catch(({ message }: Error) => fixture.errors.push(message))
    await until(() => fixture.errors.find(error => error.includes(reason)))
    await fixture.stopAll()
  }
  await write('original')
  // Litestream lists times in seconds.
  const nextSecond = Math.ceil((Date.now() + 1) / 1000) * 1000
  for (const name of ['successor', 'copy']) await restoreAndResume(await download(), fixture.path(name))
  await until(() => Date.now() >= nextSecond || undefined)
  await write('successor')
  await refuses('original', 'lacks commits')

  rmSync(fixture.path('replica'), { recursive: true })
  await write('other')
  for (const name of ['original', 'copy']) await refuses(name, 'now that of another journal')
  await restoreAndResume(await download(), fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'other')
})

test('Litestream has built the index before commits go on, if the host drops the locks while it starts', async t => {
  const { fixture, options, download } = await setUp(t)
  const limits = { ...LIMITS, replicaOpenMsMax: TIMEOUT_MS }
  const runtime = await fixture.start('data', { ...options, limits })
  const index = fixture.path('data/journal.db-shm')
  await note(runtime, 'ann', 'before')
  const reading = setInterval(() => readFileSync(index), 1)
  await runtime.compact().finally(() => clearInterval(reading))
  // From now on no connection takes itself for the first.
  const lock = new RegExp(`READ +(?!${process.pid} )\\S+ \\S+:${statSync(index).ino} \\d+ 128$`, 'm')
  // A read of this file can miss a line while other locks change.
  if (process.platform === 'linux')
    assert.match([1, 2, 3].map(() => readFileSync('/proc/locks')).join(''), lock)
  await note(runtime, 'ann', 'after')
  await fixture.stopAll()
  await restoreAndResume(await download(), fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.notes, 2)
})

test('a bare journal that ends within its last page is refused', async t => {
  const { fixture, options, download } = await setUp(t)
  await fixture.start('data', options)
  await fixture.stopAll()
  const file = await download()
  truncateSync(file, statSync(file).size - 1)
  assert.match((await perdure(undefined, 'restore', file, fixture.path('restored'))).stderr, /is damaged/)
})

test('a stop uploads all although Litestream has died since the last sync', async t => {
  const { fixture, options, pid, download } = await setUp(t)
  const limits = { ...LIMITS, replicaSyncMs: NEVER_MS }
  const runtime = await fixture.start('data', { ...options, limits })
  await until(() => readdirSync(fixture.path('data')).find(name => name.startsWith('replicated-')))
  process.kill(pid(), 'SIGKILL')
  await note(runtime, 'ann', 'last')
  await fixture.stopAll()
  assert.match(fixture.errors.join(), /its last sync has failed/)
  await restoreAndResume(await download(), fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'last')
})

test('a stop uploads all although Litestream waits for its restart', async t => {
  const { fixture, options, pid, download } = await setUp(t)
  const runtime = await fixture.start('data', { ...options, limits: { ...LIMITS, replicaSyncMs: 1_000 } })
  process.kill(pid(), 'SIGKILL')
  await note(runtime, 'ann', 'last')
  await until(() => fixture.errors[0])
  await fixture.stopAll()
  await restoreAndResume(await download(), fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'last')
})

for (const compactInPlaceBytesMax of [1, 2 ** 30])
  test(`a hook stops the operator's own Litestream for an erasure (in place up to ${compactInPlaceBytesMax} bytes)`, async t => {
    const { fixture, options, download } = await setUp(t)
    const { program, replica } = options.litestream
    let stop = async () => {}
    const start = () => {
      const child = spawn(program, ['replicate', fixture.path('data/journal.db'), replica], {
        stdio: 'ignore',
      })
      const ended = once(child, 'exit')
      stop = async () => void (await Promise.all([child.kill(), ended]))
    }
    let hook = async (_: () => Promise<void>) => {}
    const runtime = await fixture.start('data', {
      limits: { compactInPlaceBytesMax },
      aroundCompaction: rewrite => hook(rewrite),
    })
    await assert.rejects(runtime.compact(), /without calling its argument/)
    hook = rewrite => stop().then(rewrite).finally(start)
    const uploaded = (key: string) =>
      untilCostly(async () => {
        const file = await download().catch(() => undefined)
        return file && readFileSync(file).includes(key) ? file : undefined
      })
    try {
      await note(runtime, 'secret-key', 'secret-text')
      start()
      await uploaded('secret-key')
      await runtime.actor(person, 'secret-key').erase()
      await note(runtime, 'afterwards', 'kept')
      await restoreAndResume(await uploaded('afterwards'), fixture.path('restored'))
    } finally {
      await stop()
    }
    assert.deepEqual(filesWith(fixture.path('restored'), 'secret-'), [])
    assert.equal((await contextOf(await fixture.start('restored'), 'afterwards'))?.text, 'kept')
  })

test('a runtime that has lost its directory ends its Litestream', async t => {
  const { fixture, options, pid } = await setUp(t)
  const runtime = await fixture.start('data', options)
  rmSync(fixture.path('data/holder.json'))
  await assert.rejects(note(runtime, 'ann', 'refused'))
  await untilCostly(async () => isGone(await stateOf(pid())) || undefined)
})

test('an idle runtime does so too, and leaves the files to its successor', async t => {
  const { fixture, options, pid } = await setUp(t)
  const runtime = await fixture.start('data', options)
  const pages = fixture.path('data/.journal.db-litestream/ltx')
  await until(() => existsSync(pages) || undefined)
  writeFileSync(fixture.path('data/holder.json'), '{}')
  await untilCostly(async () => isGone(await stateOf(pid())) || undefined)
  assert.match(fixture.errors.join(), /has lost its data directory/)
  await assert.rejects(note(runtime, 'ann', 'refused'))
  await fixture.stopAll()
  assert.ok(existsSync(pages))
})

test('a replica is known by its location, whatever the credentials', () => {
  assert.equal(replicaId('sftp://me:old@host/a'), replicaId({ url: 'sftp://me:new@host/a/', password: 'p' }))
  const others = ['s3://b/a', 's3://b/c', 's3://b/a?endpoint=e', { bucket: 'b' }, { bucket: 'b', path: 'd' }]
  assert.equal(new Set(others.map(replicaId)).size, others.length)
})

test('a start with which Litestream cannot work is refused', async t => {
  const { fixture, options } = await setUp(t)
  const start = (change: object) =>
    fixture.start('data', { litestream: { ...options.litestream, ...change } })
  await assert.rejects(start({ program: fixture.path('absent') }), /absent was not found/)
  await assert.rejects(start({ replica: './replica' }), /litestream\.replica/)
  await assert.rejects(start({ replica: { type: 'tape' } }), /cannot run Litestream.*tape/s)
})

test('replication outlasts a takeover and an outage of the replica, and its journal moves to a cluster', async t => {
  const { fixture, options, download } = await setUp(t)
  const first = await fixture.start('data', { ...options, ifHeld: 'take' })
  await note(first, 'ann', 'first')
  const [replica, away] = [fixture.path('replica'), fixture.path('away')]
  const second = await fixture.start('data', { ...options, ifHeld: 'take' })
  await note(second, 'ann', 'second')
  await second.backup(fixture.path('backup'))
  await first.stop()
  await second.stop()

  renameSync(replica, away)
  writeFileSync(replica, 'not a directory')
  const third = await fixture.start('data', options)
  await note(third, 'ann', 'third')
  await until(() => fixture.errors.find(error => /Litestream has failed.*not a directory/.test(error)))
  assert.match(await third.metrics(), /{kind="litestream"} \+Inf/)
  assert.match((await perdure(fixture.path('data'), 'doctor')).stdout, /bad +replica /)
  // In one step, since Litestream creates a replica that is missing.
  symlinkSync(away, fixture.path('link'))
  renameSync(fixture.path('link'), replica)
  await uploadOf(third)
  await fixture.stopAll()

  const { url } = await serverFor(t)
  for (const [name, from] of Object.entries({ second: fixture.path('backup'), third: await download() })) {
    await restoreAndResume(from, '--nats', url, '--cluster-name', name, '--shards', '1')
    const member = await fixture.start(name, { cluster: { servers: url, name } })
    assert.equal((await contextOf(member, 'ann'))?.text, name)
  }
  await fixture.stopAll()
})

test('a replica that is deleted is noticed and written again', async t => {
  const { fixture, options, download } = await setUp(t)
  const runtime = await fixture.start('$data', {
    ...options,
    limits: { ...LIMITS, replicaCheckMs: 500 } as typeof LIMITS,
  })
  await note(runtime, 'ann', 'before')
  await uploadOf(runtime)
  await until(() => readdirSync(fixture.path('replica/ltx/9')).find(name => name.endsWith('.ltx')))
  // Repeated, since Litestream uploads its local files again if the deletion has failed one of its writes.
  let deletions = 0
  await until(() => {
    if (fixture.errors.some(error => error.includes('files of the replica are missing'))) return true
    renameSync(fixture.path('replica'), fixture.path(`deleted-${deletions++}`))
    return undefined
  })
  await note(runtime, 'bob', 'after')
  await uploadOf(runtime)
  await fixture.stopAll()
  await restoreAndResume(await download(), fixture.path('restored'))
  assert.equal(await (await fixture.start('restored')).count(person), 2)
})

for (const [outcome, transactions] of Object.entries({ repaired: 1, reported: 17 }))
  test(`a replica whose deletion has left an old snapshot is ${outcome}, and hides no new commit`, async t => {
    const { fixture, options, restore } = await setUp(t)
    const first = await fixture.start('data', options)
    await uploadOf(first)
    await untilCostly(async () => {
      await note(first, 'ann', 'before')
      return readdirSync(fixture.path('replica/ltx/0')).length >= transactions || undefined
    })
    await fixture.stopAll()
    rmSync(fixture.path(`data/snapshot-${replicaId(options.litestream.replica).slice(0, 16)}`))
    await uploadOf(await fixture.start('data', options))
    await fixture.stopAll()
    rmSync(fixture.path('replica/ltx/0'), { recursive: true })

    const runtime = await fixture.start('data', options)
    await note(runtime, 'bob', 'after')
    if (outcome === 'reported') {
      assert.match(await runtime.metrics(), /{kind="litestream"} \+Inf/)
      assert.match(
        (await perdure(fixture.path('data'), 'doctor')).stdout,
        /bad +replica .*delete\s+the\s+rest/s,
      )
      rmSync(fixture.path('replica'), { recursive: true })
    }
    await uploadOf(runtime)
    await fixture.stopAll()
    await restore(fixture.path('restored'))
    assert.equal(await (await fixture.start('restored')).count(person), 2)
  })

test('a repair goes on if it has reached the numbers of the old snapshot without a newer one', async t => {
  const { fixture, options, restore, beforeSnapshot } = await setUp(t)
  await uploadOf(await fixture.start('data', options))
  await fixture.stopAll()
  rmSync(fixture.path('replica/ltx/0'), { recursive: true })
  await note(await fixture.start('data'), 'bob', 'after')
  await fixture.stopAll()

  // Drops `-force-snapshot`, so that only transactions are uploaded.
  beforeSnapshot('set -- "$1" "$2" "$3" "$4" -once')
  await uploadOf(await fixture.start('data', options))
  await fixture.stopAll()
  await restore(fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'bob'))?.text, 'after')
})

test('a start after a crash needs no download for the last upload of its own directory', async t => {
  const { fixture, options, pid } = await setUp(t)
  const path = fixture.path('data')
  const child = await ChildProgram.start(PROGRAM, [path, JSON.stringify(options)])
  t.after(() => child.end())
  await until(() => readdirSync(path).find(name => name.startsWith('replicated-')))
  await child.end()
  await until(async () => isGone(await stateOf(pid())) || undefined)
  const uploads = fixture.path('replica/ltx/0')
  const last = readdirSync(uploads)
    .filter(name => name.endsWith('.ltx'))
    .sort()
    .at(-1)
  // An object store dates a file by the end of its upload, and by its own clock.
  const later = new Date(Date.now() + 2000)
  utimesSync(`${uploads}/${last}`, later, later)
  const { program } = options.litestream
  writeFileSync(
    program,
    readFileSync(program, 'utf8').replace('exec ', () => '[ "$1" = restore ] && exit 1\nexec '),
  )

  // This copy has made another transaction under that number.
  cpSync(path, fixture.path('other'), {
    recursive: true,
    filter: file => !/(control\.sock|holder\.json)$/.test(file),
  })
  truncateSync(fixture.path(`other/.journal.db-litestream/ltx/0/${last}`), 100)
  await assert.rejects(fixture.start('other', options), /cannot read the replica/)
  await uploadOf(await fixture.start('data', options))
})

test('a host that comes back after it was replaced', async t => {
  const { fixture, options, restore } = await setUp(t)
  const { program } = options.litestream
  const script = readFileSync(program, 'utf8')
  const before = (verb: string, command: string) =>
    writeFileSync(
      program,
      script.replace('exec ', () => `[ "$1" = ${verb} ] && ${command}\nexec `),
    )
  let attempts = 0
  const refund = activity(({ signal }) => {
    attempts++
    return once(signal, 'abort').then(() => signal.throwIfAborted())
  })
  const booking = defineWorkflow({
    type: 'booking',
    version: '1',
    actors: { refund },
    *run({ refund }) {
      yield* refund()
    },
  })
  const start = (name: string, more = {}) => fixture.start(name, { ...options, actors: [booking], ...more })
  const old = await start('old')
  await old.actor(booking, 'b').start()
  await uploadOf(old)
  await old.stop({ graceMs: 0 })
  // Litestream lists times in seconds.
  const nextSecond = Date.now() + 1000
  await restore(fixture.path('new'))
  await until(() => Date.now() >= nextSecond || undefined)
  const successor = await start('new')
  await successor.actor(booking, 'b').terminate('confirmed')
  await uploadOf(successor)
  await fixture.stopAll()
  attempts = 0

  await t.test('runs nothing, however long the download takes', async () => {
    const gate = fixture.path('gate')
    before('restore', `until [ -e '${gate}' ]; do sleep 0.2; done`)
    const warn = (_: object, message: string) =>
      message.includes('the start waits') && writeFileSync(gate, '')
    await assert.rejects(start('old', { logger: { warn, error() {} } }), { code: 'JournalMissing' })
    assert.equal(attempts, 0)
  })
  await t.test('runs nothing if the download fails', async () => {
    before('restore', 'exit 1')
    await assert.rejects(start('old'), /cannot read the replica/)
    assert.equal(attempts, 0)
  })
  await t.test('starts while the replica is unreachable, and fails once it is back', async () => {
    before('ltx', 'exit 1')
    const failures: Error[] = []
    const runtime = await start('old', { onFailed: (error: Error) => failures.push(error) })
    await until(() => attempts || undefined)
    writeFileSync(program, script)
    assert.match((await until(() => failures[0])).message, /lacks commits/)
    await assert.rejects(runtime.actor(booking, 'c').start(), { code: 'Unavailable' })
  })
})

test('the restore of a replica replaces later commits only if the operator says so', async t => {
  const { fixture, options, restore } = await setUp(t)
  const write = async (name: string) => {
    const runtime = await fixture.start(name, options)
    await note(runtime, 'ann', name)
    await note(runtime, 'bob', name)
    await uploadOf(runtime)
    await fixture.stopAll()
  }
  await write('data')
  const early = await restore(fixture.path('early'), '--timestamp', '2001-01-01T00:00:00Z')
  assert.match(early.stderr, /it has no moment 2001/)
  writeFileSync(fixture.path('erasures'), 'person/bob\n')
  await restore(fixture.path('successor'), '--erasures', fixture.path('erasures'))
  await restore(fixture.path('drill'))
  await restore(fixture.path('rollback'), '--replace-replica')
  await write('successor')
  await fixture.start('drill', options).catch(({ message }: Error) => fixture.errors.push(message))
  await until(() => fixture.errors.find(error => error.includes('--replace-replica')))
  await fixture.stopAll()
  await write('rollback')
  await restore(fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'rollback')
})

for (const [when, replicaCheckMs] of Object.entries({ check: 1_000, stop: NEVER_MS }))
  test(`a replica that a copy has written to is repaired at the ${when}`, async t => {
    const { fixture, options, restore } = await setUp(t)
    const limits = { ...LIMITS, replicaCheckMs }
    const runtime = await fixture.start('data', { ...options, limits })
    await uploadOf(runtime)
    await runtime.backup(fixture.path('backup'))
    await restoreAndResume(fixture.path('backup'), fixture.path('copy'))
    await note(runtime, 'ann', 'original')
    const copy = await fixture.start('copy', { ...options, logger: { warn() {}, error() {} } })
    await note(copy, 'ann', 'copy')
    await uploadOf(copy)
    await copy.stop()
    if (when === 'stop') await runtime.stop()
    await until(() => fixture.errors.find(error => error.includes('another process has written')))
    await fixture.stopAll()
    await restore(fixture.path('restored'))
    assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'original')
  })

test('a replica that was emptied is repaired at the stop', async t => {
  const { fixture, options, restore } = await setUp(t)
  await note(await fixture.start('data', options), 'ann', 'kept')
  await fixture.stopAll()
  await uploadOf(await fixture.start('data', options))
  renameSync(fixture.path('replica'), fixture.path('deleted'))
  await fixture.stopAll()
  await restore(fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'kept')
})

test('a replica that lacks files at the start has no age, and is reported', async t => {
  const { fixture, options } = await setUp(t)
  await fixture.start('data', options)
  await fixture.stopAll()
  // A gap that no snapshot closes.
  const late = 'f'.repeat(8).padStart(16, '0')
  mkdirSync(fixture.path('replica/ltx/8'), { recursive: true })
  writeFileSync(fixture.path(`replica/ltx/8/${late}-${late}.ltx`), '')
  const limits = { ...LIMITS, replicaCheckMs: 2_000 }
  const runtime = await fixture.start('data', { ...options, limits })
  const ages = new Set<string | undefined>()
  await until(async () => {
    ages.add(/{kind="litestream"} (.*)/.exec(await runtime.metrics())?.[1])
    return fixture.errors.find(error => error.includes('files of the replica are missing'))
  })
  assert.deepEqual([...ages], ['+Inf'])
  await fixture.stopAll()
})

test('a note that cannot be written is reported once, and a deleted replica at the stop', async t => {
  const { fixture, options } = await setUp(t)
  const { replica, program } = options.litestream
  await fixture.start('data', options)
  await fixture.stopAll()
  const file = fixture.path(`data/replicated-${replicaId(replica).slice(0, 16)}`)
  rmSync(file)
  symlinkSync(fixture.path('missing/note'), file)
  const runtime = await fixture.start('data', options)
  await uploadOf(runtime)
  // The reset follows the last upload, which could otherwise write the files again.
  const deleting = `[ "$1" = reset ] && rm -rf '${fixture.path('replica')}'\nexec `
  writeFileSync(
    program,
    readFileSync(program, 'utf8').replace('exec ', () => deleting),
  )
  await fixture.stopAll()
  assert.match(fixture.errors.join(), /files of the replica are missing/)
  assert.equal(fixture.errors.filter(error => error.includes('could not note the upload')).length, 1)
})

test('snapshots under load restore the newest moment and earlier ones', {
  timeout: 4 * TIMEOUT_MS,
}, async t => {
  const { fixture, options, restore, snapshots } = await setUp(t)
  const [count, ballast] = isSoak ? [25, 40] : [3, 10]
  // A larger journal makes a snapshot last for many commits.
  const filling = await fixture.start('data')
  for (let key = 0; key < ballast; key++)
    await note(
      filling,
      `large-${key}`,
      createHash('shake256', { outputLength: 75_000 }).update(`${key}`).digest('base64'),
    )
  await fixture.stopAll()
  const config = { snapshot: { interval: '0.5s', retention: '1h' }, levels: [{ interval: '5s' }] }
  const settings = { litestream: { ...options.litestream, config }, limits: { ...LIMITS, replicaSyncMs: 50 } }
  const child = await ChildProgram.start(PROGRAM, [fixture.path('data'), JSON.stringify(settings)], {
    env: { LOG_LEVEL: 'info' },
  })
  let acknowledged = 0
  child.output.on('line', line => {
    if (line.startsWith('a ')) acknowledged = Number(line.slice(2))
  })
  const moments: { at: string; acknowledged: number }[] = []
  try {
    await until(() => (acknowledged > 0 && existsSync(fixture.path('replica/ltx/9'))) || undefined)
    while (moments.length < count + 4) {
      const before = snapshots().length
      await until(() => snapshots().length > before || undefined)
      moments.push({ at: new Date().toISOString(), acknowledged })
    }
  } finally {
    await child.end()
  }
  const assertRestores = async (notes: number, ...flags: string[]) => {
    const { code, stderr } = await restore(fixture.path('restored'), ...flags)
    assert.equal(code, 0, stderr)
    const entries = fixture.verify('restored')
    assert.ok((await contextOf(await fixture.start('restored'), 'a'))!.notes >= notes)
    await fixture.stopAll()
    rmSync(fixture.path('restored'), { recursive: true })
    return entries
  }
  // The snapshot after the next began after an acknowledgment. Litestream refuses a time after its last file.
  const earlier = []
  for (const [index, { at }] of moments.slice(2, -2).entries())
    earlier.push(await assertRestores(moments[index]!.acknowledged, '--timestamp', at))
  assert.ok(earlier[0]! < earlier.at(-1)!)
  // A restore begins with the newest snapshot that is left.
  for (const name of snapshots().reverse().slice(0, count)) {
    await assertRestores(moments[count + 1]!.acknowledged)
    rmSync(fixture.path(`replica/ltx/9/${name}`))
  }
})

test('a start makes a snapshot only if this directory did not schedule the newest, and expired ones go', async t => {
  const { fixture, options, snapshots } = await setUp(t)
  const scheduled = fixture.path(`data/snapshot-${replicaId(options.litestream.replica).slice(0, 16)}`)
  const snapshotsAfterStart = async (retention = '1h') => {
    const config = { snapshot: { interval: '1h30m', retention } }
    await fixture.start('data', { ...options, litestream: { ...options.litestream, config } })
    await until(() => existsSync(scheduled) || undefined)
    await fixture.stopAll()
    return snapshots().length
  }
  assert.deepEqual([await snapshotsAfterStart(), await snapshotsAfterStart()], [1, 1])
  // As an earlier release leaves the directory.
  rmSync(scheduled)
  assert.equal(await snapshotsAfterStart(), 2)
  rmSync(scheduled)
  assert.equal(await snapshotsAfterStart('1ms'), 1)
  assert.deepEqual(fixture.errors, [])
})

test('an idle runtime completes its snapshots, and restores after the older ones expire', async t => {
  const { fixture, options, restore, beforeSnapshot } = await setUp(t)
  const begun = fixture.path('begun')
  writeFileSync(begun, '')
  beforeSnapshot(`echo >> '${begun}'`)
  const litestream = { ...options.litestream, config: { snapshot: { interval: '200ms', retention: '1ms' } } }
  const runtime = await fixture.start('data', { ...options, litestream })
  await until(() => readFileSync(begun).length > 4 || undefined)
  assert.doesNotMatch(fixture.errors.join(), /a snapshot was not completed/)
  await note(runtime, 'ann', 'last')
  await fixture.stopAll()
  await restore(fixture.path('restored'))
  assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'last')
})

for (const [trouble, command] of Object.entries({ fails: 'exit 1', hangs: 'exec sleep 1000' }))
  test(`a snapshot that ${trouble} is reported, and a stop still uploads all`, async t => {
    const { fixture, options, restore, beforeSnapshot } = await setUp(t)
    const [first, later] = [fixture.path('first'), fixture.path('later')]
    const opened = fixture.path('data/.journal.db-litestream')
    beforeSnapshot(`! mkdir '${first}' && mkdir -p '${later}' '${opened}' && ${command}`)
    const litestream = { ...options.litestream, config: { snapshot: { interval: '200ms' } } }
    const runtime = await fixture.start('data', { ...options, litestream })
    await until(() => existsSync(later) || undefined)
    await note(runtime, 'ann', 'last')
    await fixture.stopAll()
    assert.match(fixture.errors.join(), /a snapshot was not completed/)
    await restore(fixture.path('restored'))
    assert.equal((await contextOf(await fixture.start('restored'), 'ann'))?.text, 'last')
  })

test('one command restores the replica into a volume on which starts were refused', async t => {
  const { fixture, options, restore } = await setUp(t)
  const volume = fixture.path('volume')
  mkdirSync(`${volume}/lost+found`, { recursive: true })
  assert.match((await restore(volume)).stderr, /cannot download the replica/)
  assert.deepEqual(readdirSync(volume), ['lost+found'])
  await note(await fixture.start('data', options), 'ann', 'kept')
  await fixture.stopAll()
  for (const ifHeld of ['fail', 'take'] as const)
    await assert.rejects(fixture.start('volume', { ...options, ifHeld }), /perdure restore REPLICA_URL/)
  assert.match((await restore(volume, '--timestamp', 'noon')).stderr, /invalid -timestamp/)
  assert.equal((await restore(volume)).code, 0)
  assert.ok(existsSync(`${volume}/paused.json`))
  assert.match((await restore(volume)).stderr, /is not empty/)
  assert.equal((await contextOf(await fixture.start('volume', options), 'ann'))?.text, 'kept')
  await fixture.stopAll()
})

test("the service's LOG_LEVEL does not reach Litestream, and an unwritable TMPDIR is named", async t => {
  const { fixture, options } = await setUp(t)
  const { env } = process
  t.after(() => {
    process.env = env
  })
  const args = [fileURLToPath(PROGRAM), fixture.path('data'), JSON.stringify(options)]
  await assert.rejects(
    run(process.execPath, args, { env: { ...env, TMPDIR: '/dev/null/tmp' } }),
    /set TMPDIR/,
  )
  process.env = { ...env, LOG_LEVEL: 'error' }
  const runtime = await fixture.start('data', options)
  await uploadOf(runtime)
  await fixture.stopAll()
  assert.deepEqual(fixture.errors, [])
})

test('by default, a snapshot outlives the next one', async t => {
  const { fixture, options } = await setUp(t)
  const retentionWith = async (snapshot: object) => {
    const runtime = await fixture.start('data', {
      ...options,
      litestream: { ...options.litestream, config: { snapshot } },
    })
    await uploadOf(runtime)
    const folder = dirname(readFileSync(fixture.path('pid.config'), 'utf8').trim())
    const { retention } = JSON.parse(readFileSync(`${folder}/command.yml`, 'utf8')).snapshot
    await fixture.stopAll()
    return retention
  }
  assert.equal(await retentionWith({}), `${36 * 3_600_000}ms`)
  assert.equal(await retentionWith({ interval: '1h' }), `${24 * 3_600_000}ms`)
  assert.equal(await retentionWith({ retention: '2h' }), '2h')
})

test('a snapshot or a daemon that hangs is restarted, each time after twice as long', async t => {
  const { fixture, options, pid, beforeSnapshot, download } = await setUp(t)
  const waits: number[] = []
  const log = (fields: object, message: string) => {
    const ms = /no upload has ended within (\d+)/.exec(message + JSON.stringify(fields))?.[1]
    if (ms !== undefined) waits.push(Number(ms))
  }
  beforeSnapshot(`mkdir '${fixture.path('hung')}' 2>/dev/null && kill -STOP $$`)
  const limits = { ...LIMITS, replicaOpenMsMax: 1_000, replicaUploadMsMax: 2_000 }
  const runtime = await fixture.start('data', { ...options, limits, logger: { warn: log, error: log } })
  await uploadOf(runtime)
  await until(() => process.kill(pid(), 'SIGSTOP'))
  await note(runtime, 'written-while-it-hangs', 'text')
  await untilCostly(async () => {
    const file = await download().catch(() => undefined)
    return (file !== undefined && readFileSync(file).includes('written-while-it-hangs')) || undefined
  })
  assert.deepEqual(waits.slice(0, 2), [2_000, 4_000])
})
