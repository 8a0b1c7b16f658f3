/**
 * The processes of the cluster's life: a NATS server, and members that can be stopped, killed and given empty disks.
 */
import { rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Limits } from '#actors/limits/limits.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const SHARDS = 6
/** The log is purged after seconds instead of after 100,000 entries. */
const PURGES_OFTEN = { checkpointCheckMs: 1_000, checkpointEntriesMin: 8, checkpointEntriesPerActor: 1 }

export interface ClusterSetting {
  readonly members: readonly string[]
  /** The built checkout whose code the members run. */
  readonly checkout: string
  readonly limits: Partial<Limits>
}

export class Cluster {
  readonly server: NatsServer
  readonly members: readonly string[]
  /** By the actor's key, the numbers that the consumers have got, in the order of their arrival. */
  readonly consumed = new Map<string, number[]>()
  readonly #setting: ClusterSetting
  readonly #directory = temporaryDirectory()
  readonly #running = new Map<string, ChildProgram>()

  private constructor(server: NatsServer, setting: ClusterSetting) {
    this.server = server
    this.members = setting.members
    this.#setting = setting
  }

  static async open(setting: ClusterSetting): Promise<Cluster> {
    return new Cluster(await startNatsServer(), setting)
  }

  /** Starts the members that do not run, and resolves once they have joined. */
  async startAll(): Promise<void> {
    const stopped = this.members.filter(member => !this.#running.has(member))
    await Promise.all(stopped.map(member => this.#start(member)))
  }

  async #start(member: string): Promise<void> {
    const { checkout, limits } = this.#setting
    const options = {
      path: this.#pathOf(member),
      limits: { ...PURGES_OFTEN, ...limits },
      cluster: { servers: this.server.url, shards: SHARDS, member, zone: member },
    }
    const entryPoint = pathToFileURL(resolve(checkout, 'dist/bundle/index.js')).href
    const child = new ChildProgram(new URL('./member.ts', import.meta.url), [
      entryPoint,
      JSON.stringify(options),
    ])
    this.#running.set(member, child)
    child.output.on('line', line => {
      const [word, key = '', n] = line.split(' ')
      if (word !== 'event') return
      if (!this.consumed.has(key)) this.consumed.set(key, [])
      this.consumed.get(key)!.push(Number(n))
    })
    await child.ready()
  }

  async end(member: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await this.#running.get(member)?.end(signal)
    this.#running.delete(member)
  }

  emptyDisk(member: string): void {
    rmSync(this.#pathOf(member), { recursive: true })
  }

  /** The members whose processes have ended by themselves. */
  get crashed(): string[] {
    return [...this.#running].filter(([, child]) => !child.isRunning).map(([member]) => member)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map(member => this.end(member, 'SIGKILL')))
    await this.server.stop()
    this.#directory.remove()
  }

  #pathOf(member: string): string {
    return join(this.#directory.path, member)
  }
}
