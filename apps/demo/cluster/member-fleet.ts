/**
 * The members of a demo's cluster, each in its own process, which is restarted after a kill.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from '../child.ts'
import { logFile } from '../demo-directory.ts'
import { ProcessError } from '../errors.ts'

/** The message of a member's process when it has joined. Any other message is an error. */
export const READY = 'ready'

/** Options for the process of one member. */
export interface MemberProgram {
  /** Directory for the files of mail and carrier, and for the journals. */
  readonly directory: string
  readonly gatewayPort: number
  readonly answerMsMax: number
  /** Absent for an embedded runtime. */
  readonly cluster?: {
    readonly servers: readonly string[]
    readonly name: string
    readonly member: string
    readonly shards: number
    readonly replicas: number
  }
}

/** A process that is restarted after a kill. */
export class MemberProcess {
  readonly #program: MemberProgram
  readonly #log: string
  #child: Child<string, object> | undefined

  constructor(program: MemberProgram, log: string) {
    this.#program = program
    this.#log = log
    mkdirSync(program.directory, { recursive: true })
  }

  /** Resolves when it has joined the cluster. @throws ProcessError when it ends instead. */
  async start(): Promise<void> {
    const ready = Promise.withResolvers<void>()
    const child = await Child.start<string, object>(
      new URL('./member-process.ts', import.meta.url),
      [JSON.stringify(this.#program)],
      this.#log,
      message => (message === READY ? ready.resolve() : ready.reject(new ProcessError(message))),
    )
    this.#child = child
    // Once the member has reported that it is ready, this rejection has no effect.
    child.ended
      .then(() => ready.reject(new ProcessError(`a member ended at its start: see ${this.#log}`)))
      .catch(ready.reject)
    await ready.promise
  }

  async kill(): Promise<void> {
    this.#child?.kill()
    await this.#child?.ended
  }

  /** Stops it in an orderly way: it hands its shards over first. */
  async stop(): Promise<void> {
    // Any message tells the member's process to stop.
    this.#child?.send({})
    await this.#child?.ended
  }
}

export interface FleetOptions {
  readonly members: number
  readonly directory: string
  readonly gateway: { readonly port: number; readonly answerMsMax: number }
  readonly servers: readonly string[]
  readonly name: string
  readonly shards: number
  readonly replicas: number
}

/** Runs around the kill of a member, which stays down until this resolves. */
type AroundKill = (kill: () => Promise<void>, member: string) => Promise<void>

function nameOf(nth: number): string {
  return `member-${nth}`
}

export class MemberFleet {
  kills = 0
  readonly #members: readonly MemberProcess[]
  #killing: Promise<void> | undefined

  constructor({ members, directory, gateway, ...cluster }: FleetOptions) {
    this.#members = Array.from({ length: members }, (_, nth) => {
      const { port: gatewayPort, answerMsMax } = gateway
      const member = nameOf(nth)
      const own = join(directory, member)
      const program = { directory: own, gatewayPort, answerMsMax, cluster: { ...cluster, member } }
      return new MemberProcess(program, logFile(directory))
    })
  }

  async start(): Promise<void> {
    for (const member of this.#members) await member.start()
  }

  /**
   * Kills the next member with `kill -9`; it restarts and joins again. Does nothing while another one is restarting.
   */
  killNext(around: AroundKill = kill => kill()): void {
    this.#killing ??= this.#killAndStart(this.kills++ % this.#members.length, around)
  }

  async #killAndStart(nth: number, around: AroundKill): Promise<void> {
    const member = this.#members[nth]!
    await around(() => member.kill(), nameOf(nth))
    await member.start()
    this.#killing = undefined
  }

  /** Whether a killed member has not joined again yet. */
  get isKilling(): boolean {
    return this.#killing !== undefined
  }

  /** Resolves when all members have joined. */
  async whole(): Promise<void> {
    await this.#killing
  }

  async end(): Promise<void> {
    await this.#killing?.catch(() => {})
    await Promise.all(this.#members.map(member => member.kill()))
  }
}
