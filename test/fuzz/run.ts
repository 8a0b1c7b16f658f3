/**
 * Gives seeded inputs to the decoders: `node test/fuzz/run.ts --inputs 1000000 --from 1`. Each must be decoded or refused, within a
 * cap on CPU time and on memory. They run in a thread, so that one that never returns is reported with its seed too.
 */
import { parseArgs } from 'node:util'
import { getHeapStatistics } from 'node:v8'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import * as files from './files.ts'
import { Dice } from './inputs.ts'
import * as messages from './messages.ts'

/** For one input, in CPU time of the process, so that a busy machine does not matter. */
const CPU_MS_MAX = 5_000
const HEAP_MB_MAX = 256
/** Buffers that one input may allocate. */
const BUFFER_BYTES_MAX = 128 * 1024 * 1024
/** The runtime behind HTTP is replaced after that many inputs, since it keeps what it has accepted. */
const INPUTS_PER_RUNTIME = 5_000
const FAILURES_MAX = 20

interface Run {
  readonly from: number
  readonly inputs: number
  readonly directory: string
  /** The seed that is being tried. */
  readonly current: Int32Array
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

async function fuzz({ from, inputs, directory, current }: Run): Promise<void> {
  let http = await messages.openHttp()
  const { values, commands, commandGroups, requests, sentCommands, replies } = messages
  const { segments, loggedCommits, patches, compression } = files
  const often = { values, commands, commandGroups, requests, sentCommands, replies, segments, loggedCommits }
  const targets: Record<string, readonly [share: number, target: messages.Target]> = {
    ...Object.fromEntries(Object.entries(often).map(([name, target]) => [name, [40, target]])),
    http: [40, dice => http.target(dice)],
    patches: [20, patches],
    compression: [10, compression],
    valueFiles: [10, files.valueFiles(directory)],
    manifests: [5, files.manifests(directory)],
    backups: [1, await files.backups(directory)],
  }
  const counted = Object.entries(targets).map(([name, [share, target]]) => {
    return { share, target, row: { name, decoded: 0, refused: 0, failed: 0, slowestMs: 0 } }
  })
  const turns = counted.flatMap(one => Array.from({ length: one.share }, () => one))
  let failures = 0
  for (let seed = from; seed < from + inputs && failures < FAILURES_MAX; seed++) {
    if (seed % INPUTS_PER_RUNTIME === 0) http = await http.close().then(messages.openHttp)
    Atomics.store(current, 0, seed)
    const { target, row } = turns[seed % turns.length]!
    const [began, buffers] = [cpuMs(), getHeapStatistics().external_memory]
    try {
      const isDecoded = await target(new Dice(seed))
      const allocated = getHeapStatistics().external_memory - buffers
      if (allocated > BUFFER_BYTES_MAX) throw new Error(`it allocated ${allocated} bytes`)
      row[isDecoded ? 'decoded' : 'refused']++
    } catch (error) {
      row.failed++
      failures++
      parentPort?.postMessage(`seed ${seed} (${row.name}): ${(error as Error).stack}`)
    }
    row.slowestMs = Math.max(row.slowestMs, Math.ceil(cpuMs() - began))
  }
  await http.close()
  parentPort?.postMessage(counted.map(({ row }) => row))
}

function supervise(): void {
  const options = {
    inputs: { type: 'string', default: '10000' },
    from: { type: 'string', default: '1' },
  } as const
  const { inputs, from } = parseArgs({ options }).values
  const { path, remove } = temporaryDirectory()
  process.on('exit', remove)
  const current = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  const run: Run = { from: Number(from), inputs: Number(inputs), directory: path, current }
  const resourceLimits = { maxOldGenerationSizeMb: HEAP_MB_MAX }
  const worker = new Worker(new URL(import.meta.url), { workerData: run, resourceLimits })
  const fail = (why: string) => {
    console.log(why)
    process.exitCode = 1
  }
  worker.on('error', (error: Error) => fail(`seed ${current[0]}: ${error.stack}`))
  // Until the table is printed.
  process.exitCode = 1
  worker.on('message', (message: string | { readonly failed: number }[]) => {
    if (typeof message === 'string') return fail(message)
    for (const row of message) console.log(JSON.stringify(row))
    if (message.every(row => row.failed === 0)) process.exitCode = 0
  })
  let [seed, since] = [0, 0]
  setInterval(() => {
    if (seed === 0 || seed !== Atomics.load(current, 0)) [seed, since] = [Atomics.load(current, 0), cpuMs()]
    if (cpuMs() - since < CPU_MS_MAX) return
    fail(`seed ${seed}: no result after ${CPU_MS_MAX} ms of CPU time`)
    remove()
    // `exit` would wait for a thread that is within a native function.
    process.kill(process.pid, 'SIGKILL')
  }, 250).unref()
}

if (isMainThread) supervise()
else await fuzz(workerData as Run)
