/** Node.js aborts the process if a thread is terminated while it sets up Brotli. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { prepareTermination, terminationLock } from '#journal/threads/termination.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { elsewhere } from '#test/support/journal-visitors.ts'

const urlOf = (path: string) => JSON.stringify(new URL(`../../../journal/${path}`, import.meta.url).href)

for (const call of ['brotliCompressSync', 'brotliDecompressSync'])
  test(`a thread is not terminated during ${call}`, async () => {
    // Each call lasts until the parent has asked for the lock.
    const program = `
      const { parentPort, workerData: { lock, calls } } = require('node:worker_threads')
      const zlib = require('node:zlib')
      const original = zlib.${call}
      Object.defineProperty(zlib, '${call}', { value: (...given) => {
        const held = Atomics.load(lock, 0)
        Atomics.add(calls, 0, 1)
        parentPort.postMessage('begun')
        while (Atomics.wait(lock, 0, held, 20) === 'timed-out');
        Atomics.add(calls, 1, 1)
        return original(...given)
      } })
      import(${urlOf('threads/termination.ts')}).then(async ({ setTerminationLock }) => {
        const { compressed, decompressed } = await import(${urlOf('segment/compression.ts')})
        setTerminationLock(lock)
        for (;;) decompressed(compressed(Buffer.alloc(2048)))
      })`
    const [lock, calls] = [terminationLock(), new Int32Array(new SharedArrayBuffer(8))]
    const worker = new Worker(program, { eval: true, execArgv: [], workerData: { lock, calls } })
    await once(worker, 'message')
    prepareTermination(lock)
    await worker.terminate()
    assert.deepEqual([...calls], [1, 1], 'calls begun and ended')
  })

test('process.exit takes the lock of the writer thread', t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const program = `
    await openForTest(path, { holder, ownThread: true }).append(new CommitMaker().make([{ address: 'order/1' }]))
    const { mock } = await import('node:test')
    const wait = mock.method(Atomics, 'wait')
    process.on('exit', () => console.log(String(wait.mock.callCount())))
    process.exit(0)`
  assert.equal(elsewhere(path, program), '1')
})
