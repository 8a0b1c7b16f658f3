/**
 * Runs test files in a pool of processes, each of which requests its next file when it has finished one. If a process dies or hangs,
 * its file fails and a new process takes over the rest.
 *
 * `node --test` starts a process for each file, which with the library costs half a second of CPU: minutes for all files.
 */
import { fork } from 'node:child_process'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath, pathToFileURL } from 'node:url'

const PROCESS = fileURLToPath(new URL('process.mjs', import.meta.url))
const REPORTER = new URL('reporter.mjs', import.meta.url).href

/**
 * @param queues for each process, the files it may take in order of preference; the lists share their files
 * @param silenceMsMax a file counts as hanging if no test starts or ends for this long
 * @param bytesMax memory at which a process is replaced: starting a child takes time in proportion to it
 * @param onResult receives each test result and each line of output
 */
export async function runFiles({ queues, env, silenceMsMax, bytesMax = Infinity, onResult }) {
  const taken = new Set()
  await Promise.all(
    queues.map(async queue => {
      while (queue.some(job => !taken.has(job)))
        // Do not replace a process that failed to start, or this would loop forever.
        if (!(await runProcess({ queue, taken, env, silenceMsMax, bytesMax, onResult }))) return
    }),
  )
}

function runProcess({ queue, taken, env, silenceMsMax, bytesMax, onResult }) {
  const execArgv = ['--max-semi-space-size=32', `--test-reporter=${REPORTER}`]
  const child = fork(PROCESS, [], { execArgv, env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
  /** A process can run each file only once, because modules are cached. */
  const sources = new Set()
  let job
  let begun = []
  let hanging
  let failure
  let hasFailed = false
  let hasAsked = false

  for (const stream of [child.stdout, child.stderr])
    createInterface({ input: stream }).on('line', line => {
      onResult({ type: 'written', source: job?.source, line })
    })
  const kill = why => {
    failure = why
    child.kill('SIGKILL')
  }
  const watch = () => {
    clearTimeout(hanging)
    const seconds = silenceMsMax / 1_000
    hanging = setTimeout(() => kill(`has made no progress for ${seconds} s`), silenceMsMax)
  }
  const give = ({ bytes, changed }) => {
    clearTimeout(hanging)
    if (changed.length > 0)
      onResult({
        type: 'written',
        source: job.source,
        line: `${job.source} has changed ${changed.join(', ')}, so its process runs no further file`,
      })
    const isUsedUp = bytes > bytesMax || changed.length > 0
    job = isUsedUp ? undefined : queue.find(one => !taken.has(one) && !sources.has(one.source))
    if (job === undefined) {
      hanging = undefined
      return child.send({})
    }
    taken.add(job)
    sources.add(job.source)
    watch()
    child.send({ file: { source: job.source, env: job.env, url: pathToFileURL(resolve(job.path)).href } })
  }
  child.on('message', message => {
    if (hanging !== undefined) watch()
    if (message.type === 'next') {
      hasAsked = true
      give(message)
    }
    if (message.type === 'begun') begun = [...begun.slice(0, message.nesting), message.name]
    else if (message.type === 'open') {
      job = { source: message.sources.join(', ') }
      kill('leaves something open, which keeps its process from ending')
    } else if (message.type !== 'next') {
      hasFailed ||= message.type === 'failed'
      onResult({ source: job?.source, ...message })
    }
  })

  return new Promise(done => {
    child.on('close', (code, signal) => {
      clearTimeout(hanging)
      const ended = signal === null ? `its process ended with code ${code}` : `its process ended by ${signal}`
      if (job !== undefined || failure !== undefined || (code !== 0 && !hasFailed))
        onResult({
          type: 'failed',
          path:
            job !== undefined && begun[0] === job.source ? begun : [job?.source ?? [...sources].join(', ')],
          why: failure ?? ended,
        })
      done(hasAsked)
    })
  })
}
