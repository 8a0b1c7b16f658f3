/** Retires a cluster under each trouble that its move must survive, while senders go on. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { Kvm } from '@nats-io/kv'
import type { NatsConnection } from '@nats-io/transport-node'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { Running } from '#test/scenarios/cli/terminal.ts'
import { isSoak } from './effort.ts'
import { freeze, thaw } from './faults/processes.ts'
import { stopwatch } from './timeouts.ts'
import { until, untilCostly } from './until.ts'

/** Returns what the command has printed. */
export async function succeed(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await perdure(undefined, ...args)
  assert.equal(code, 0, `${args.join(' ')}: ${stderr}`)
  return stdout
}

/** After this a sender slows down. At a fixed rate, the slower a machine is, the more work it would get. */
const FULL_RATE_MS = 20_000

/** Sends numbered messages one after another, and repeats none. */
export class Sender implements AsyncDisposable {
  readonly acknowledged: string[] = []
  readonly failed = new Map<string, string>()
  readonly #sending: Promise<void>
  #isStopped = false

  constructor(name: string, send: (id: string) => Promise<unknown>, intervalMs = 100) {
    const elapsedMs = stopwatch()
    const pause = () => delay(intervalMs * Math.max(1, elapsedMs() / FULL_RATE_MS))
    this.#sending = (async () => {
      for (let number = 0; !this.#isStopped; await pause()) {
        const id = `${name}-${number++}`
        await send(id).then(
          () => this.acknowledged.push(id),
          error => this.failed.set(id, `${error} ${error.cause ?? ''}`),
        )
      }
    })()
  }

  async untilAcknowledged(): Promise<void> {
    const { length } = this.acknowledged
    await until(
      () => this.acknowledged.length >= length + 3 || undefined,
      () => String([...this.failed].at(-1)),
    )
  }

  async untilRefused(reason: RegExp): Promise<void> {
    const { size } = this.failed
    await until(
      () => [...this.failed.values()].slice(size).find(text => reason.test(text)),
      () => String([...this.failed].at(-1)),
    )
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#sending
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}

/** The request by which `backup --retire` takes each step. */
export const STEPS = {
  reserve: /PUB \$KV\.perdure_shards\.backup /,
  pause: /PUB perdure\.o\.0\.pause /,
  closeCommands: /STREAM\.UPDATE\.PERDURE_COMMANDS/,
  pauseAgain: /PUB perdure\.o\.0\.pause /,
  closeLog: /STREAM\.UPDATE\.PERDURE_JOURNAL/,
  copy: /PUB perdure\.m\.\S+\.(?!shards )\w+ /,
  cut: /PUB perdure\.j\.1\.0\.cut /,
  saveEvents: /CONSUMER\.CREATE\.PERDURE_EVENTS/,
  noteBackup: /PUB \$KV\.perdure_shards\.last-backup /,
}

/** Runs `backup --retire` through a proxy, which holds the request of that step back until `act` has ended. */
export async function retireUntil(step: RegExp, url: string, to: string, act: (command: Running) => unknown) {
  let acted: Promise<unknown> | undefined
  const proxy = createServer({ noDelay: true }, client => {
    const server = connect({ port: Number(new URL(url).port), host: '127.0.0.1', noDelay: true })
    server.on('error', () => client.destroy()).pipe(client)
    const inOrder = (write: () => unknown) => void (acted ?? Promise.resolve()).then(write, write)
    client.on('error', () => {}).on('close', () => inOrder(() => server.resume().end()))
    client.on('data', bytes => {
      if (step.test(bytes.toString())) acted ??= Promise.resolve(command).then(act)
      inOrder(() => server.write(bytes))
    })
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const { port } = proxy.address() as AddressInfo
  const command: Running = new Running(undefined, [
    'backup',
    to,
    '--retire',
    '--nats',
    `nats://127.0.0.1:${port}`,
  ])
  const seen = await command.ended()
  proxy.close()
  assert.ok(acted, `it has not reached ${step}: ${seen.stderr}`)
  await acted
  return seen
}

interface Scene {
  readonly url: string
  readonly nc: NatsConnection
  readonly to: string
  readonly senders: readonly Sender[]
}

export async function killAt(step: RegExp, { url, nc, to }: Omit<Scene, 'senders'>): Promise<void> {
  await retireUntil(step, url, to, command => command.process.kill('SIGKILL'))
  // The reservation expires after 30 s. The soak waits for that once.
  if (isSoak && step === STEPS.closeLog) return
  await (await new Kvm(nc).open('perdure_shards')).delete('backup')
}

function retire({ url, to }: Scene): Promise<string> {
  return succeed('backup', to, '--retire', '--nats', url)
}

/** Each leaves the cluster retired and its backup at `to`. It may return what to do once the new cluster runs. */
export const TROUBLES: Record<string, (scene: Scene) => Promise<(() => Promise<void>) | undefined>> = {
  'without trouble': async scene => void (await retire(scene)),

  async 'if the command is killed at each step and repeated'(scene) {
    const steps = isSoak ? Object.values(STEPS) : [STEPS.closeCommands, STEPS.cut, STEPS.noteBackup]
    for (const step of steps) {
      await killAt(step, scene)
      assert.equal(existsSync(scene.to), step === STEPS.noteBackup)
    }
    return void (await retire(scene))
  },

  async 'if the owner is frozen throughout'(scene) {
    const owner = await untilCostly(async () => {
      const lines = (await succeed('members', '--json', '--nats', scene.url)).trim().split('\n')
      const members: { pid: number; owns: number[]; standsBy: number[] }[] = lines.map(line =>
        JSON.parse(line),
      )
      const hasStandby = members.some(({ standsBy }) => standsBy.length > 0)
      return members.find(({ owns }) => hasStandby && owns.length > 0)
    })
    await freeze(owner)
    await retire(scene)
    return () => thaw(owner)
  },

  async 'after an undo'(scene) {
    const nats = ['--nats', scene.url]
    await retire({ ...scene, to: `${scene.to}-undone` })
    assert.match(await succeed('unretire', ...nats), /open again/)
    assert.equal(await succeed('resume', ...nats), 'resumed\n')
    await Promise.all(scene.senders.map(sender => sender.untilAcknowledged()))
    return void (await retire(scene))
  },
}
