/**
 * Types the commands of the tutorial, as its reader would in several terminals. The ports, process ids and the NATS
 * server that the pages name are replaced by the test's own, so that nothing else on the machine is reached.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { connect } from '@nats-io/transport-node'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { until, untilCostly } from '#test/support/until.ts'

const SHOWN_NATS = 'nats://127.0.0.1:4222'
/** A reader repeats these commands after a timeout, or until the actors have got as far as the page says. */
const SAFE_TO_REPEAT = /^(curl|npx perdure (get|why|history|members))\b/

interface Service {
  readonly npm: ChildProcess
  readonly closed: Promise<unknown>
  readonly pid: number
  readonly urls: Readonly<Record<string, string>>
}

export class Reader {
  readonly #project: string
  readonly #env: NodeJS.ProcessEnv
  /** By the port of the API that the pages show. */
  readonly #services = new Map<string, Service>()
  readonly #byShownPid = new Map<string, Service>()
  #nats: Awaited<ReturnType<typeof startNatsServer>> | undefined

  constructor(project: string) {
    this.#project = project
    const path = [join(project, 'node_modules', '.bin'), process.env.PATH].join(delimiter)
    const { NODE_TEST_CONTEXT, NATS_URL, PERDURE_PATH, HOST, ...inherited } = process.env
    this.#env = { ...inherited, PATH: path, npm_config_loglevel: 'silent', NO_PROXY: '127.0.0.1' }
  }

  /** Runs each command of a block, and compares what it prints with the lines below it. */
  async follow(block: string): Promise<void> {
    for (const part of block.split(/^\$ /m).slice(1)) {
      const [command = '', ...shown] = part.trimEnd().split('\n')
      await this.#type(command, shown.join('\n'))
    }
  }

  /** Makes the edit that a `diff` block shows. */
  edit(file: string, diff: string): void {
    const without = (sign: string) =>
      diff.replace(new RegExp(`^[${sign}].*\\n`, 'gm'), '').replace(/^./gm, '')
    const path = join(this.#project, file)
    const parts = readFileSync(path, 'utf8').split(without('+'))
    assert.equal(parts.length, 2, `${file} must have these lines once:\n${without('+')}`)
    writeFileSync(path, parts.join(without('-')))
  }

  async shell(command: string): Promise<string> {
    const options = { cwd: this.#project, env: this.#env }
    return (await promisify(execFile)('sh', ['-c', command], options)).stdout
  }

  /** @param name what the service has printed before the address */
  urlOf(name: 'API' | 'Console' | 'Inspector', shownPort = '3000'): string {
    return this.#services.get(shownPort)!.urls[name]!
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const service of this.#services.values()) {
      if (service.npm.exitCode === null && service.npm.signalCode === null)
        process.kill(-service.npm.pid!, 'SIGKILL')
      await service.closed
    }
    await this.#nats?.[Symbol.asyncDispose]()
  }

  async #type(command: string, shown: string): Promise<void> {
    if (command.endsWith('npm start')) return this.#start(command, shown)
    if (command.startsWith('kill -9 ')) return this.#kill(command.split(' ')[2]!)
    if (command.startsWith('nats-server ')) this.#nats = await startNatsServer()
    else if (command === `export NATS_URL=${SHOWN_NATS}`) this.#env.NATS_URL = this.#nats!.url
    else if (command === 'unset NATS_URL') delete this.#env.NATS_URL
    else if (SAFE_TO_REPEAT.test(command))
      await untilCostly(async () => assertShows(await this.#run(command), shown) ?? true)
    else assertShows(await this.#run(command), shown)
  }

  #run(command: string): Promise<string> {
    if (command.startsWith('nats ')) return this.#sendOverNats(command)
    // Without the variable, the starter's clients would use the server at NATS's default port.
    if (command.startsWith('npm run ')) return this.shell(`NATS_URL=${this.#nats!.url} ${command}`)
    const withOwnPort = command.replace(/127\.0\.0\.1:(\d+)/, (_, port) => this.urlOf('API', port))
    return this.shell(withOwnPort.replace(/^npx /, ''))
  }

  /** Does what the `nats` command line would, which is not installed here. */
  async #sendOverNats(command: string): Promise<string> {
    const [, verb, subject, body] = /^nats (req|pub) (\S+) '(.*)'(?: --jetstream)?$/.exec(command)!
    const connection = await connect({ servers: this.#nats!.url })
    try {
      // A JetStream publish is a request too, whose reply is the acknowledgement.
      const reply = await connection.request(subject!, body, { timeout: 30_000 })
      return verb === 'req' ? reply.string() : ''
    } finally {
      await connection.close()
    }
  }

  async #start(command: string, shown: string): Promise<void> {
    const settings = Object.fromEntries(Array.from(command.matchAll(/(\w+)=(\S+)/g), match => match.slice(1)))
    const { PORT: shownPort = '3000', NATS_URL } = settings
    await this.#interrupt(shownPort)
    const asMember = NATS_URL && { NATS_URL: this.#nats!.url, PERDURE_PATH: `data-${shownPort}` }
    const env = { ...this.#env, ...settings, ...asMember, PORT: '0' }
    const npm = spawn('npm', ['start'], { cwd: this.#project, env, detached: true })
    const closed = once(npm, 'close')
    const printed = { stdout: '', stderr: '' }
    npm.stdout.on('data', text => (printed.stdout += text))
    npm.stderr.on('data', text => (printed.stderr += text))
    const seen = () => printed.stdout + printed.stderr
    try {
      await until(() => /Inspector .*\n/.test(printed.stdout) || undefined, seen)
    } finally {
      const urls = Array.from(printed.stdout.matchAll(/^ +(\w+) +(http\S+)$/gm), match => match.slice(1))
      const service = { npm, closed, pid: Number(pidIn(printed.stdout)), urls: Object.fromEntries(urls) }
      this.#services.set(shownPort, service)
      this.#byShownPid.set(pidIn(shown) ?? '', service)
    }
    await until(() => assertShows(printed.stdout, shown) ?? true, seen)
  }

  /** Presses Ctrl+C in the terminal of a service, if that still runs. */
  async #interrupt(shownPort: string): Promise<void> {
    const service = this.#services.get(shownPort)
    if (!service || service.npm.exitCode !== null || service.npm.signalCode !== null) return
    process.kill(service.pid, 'SIGINT')
    await service.closed
    assert.equal(service.npm.exitCode, 0)
  }

  async #kill(shownPid: string): Promise<void> {
    const service = this.#byShownPid.get(shownPid)!
    process.kill(service.pid, 'SIGKILL')
    await service.closed
  }
}

function pidIn(output: string): string | undefined {
  return /^Process (\d+)/m.exec(output)?.[1]
}

/** A `…` stands for any text of its line, and on a line of its own for any number of lines. */
export function assertShows(printed: string, shown: string): undefined {
  const quote = (text: string) => text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')
  const patterns = linesOf(shown).map(line =>
    line === '…' ? '(.*\\n)*?' : `${line.split('…').map(quote).join('.*')}\\n`,
  )
  const lines = linesOf(printed).map(line => `${line}\n`)
  assert.match(lines.join(''), new RegExp(`^${patterns.join('')}$`))
}

/** Leaves out what differs from run to run, and the widths of columns. */
function linesOf(output: string): string[] {
  return output
    .replace(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ/g, 'TIME')
    .replace(/(Process |127\.0\.0\.1:)\d+/g, '$1N')
    .replace(/:1\.\d+\.\d+$/gm, ':KEY')
    .split('\n')
    .map(line => line.trim().replace(/ +/g, ' '))
    .filter(line => line !== '')
}
