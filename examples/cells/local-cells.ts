/** Runs cells on this machine: one NATS server, and for each cell a stream, a member in its own process, and a client. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type JetStreamManager, jetstreamManager } from '@nats-io/jetstream'
import { connect as connectNats, type NatsConnection, nanos } from '@nats-io/transport-node'
import { type Client, connect } from 'perdure'
import { startNatsServer } from 'perdure/testing'
import { actors, type MemberOptions, order } from './cell.js'
import { cellOf, mappingFor, nameOf, streamOf, subjectsOf } from './routing.js'

const MEMBER = new URL('./member.js', import.meta.url)
const HOUR_MS = 3_600_000

export class LocalCells implements AsyncDisposable {
  /** Has the data directories of the members. */
  readonly directory: string = mkdtempSync(join(tmpdir(), 'perdure-cells-'))
  readonly clients: Client[] = []
  nats!: NatsConnection
  #manager!: JetStreamManager
  readonly #members = new Set<ChildProcess>()
  readonly #cleanups: (() => Promise<void>)[] = []
  #failure: Error | undefined

  async start(count: number, limits: MemberOptions['limits'] = {}, program: URL = MEMBER): Promise<void> {
    const { url: servers, stop } = await startNatsServer({ config: mappingFor(count) })
    this.#cleanups.push(stop)
    this.nats = await connectNats({ servers })
    this.#cleanups.push(() => this.nats.close())
    this.#manager = await jetstreamManager(this.nats, { timeout: 60_000 })
    for (let cell = 0; cell < count; cell++) {
      await this.#manager.streams.add({
        name: streamOf(cell),
        subjects: [subjectsOf(cell)],
        duplicate_window: nanos(HOUR_MS),
      })
      const member = this.#supervise(program, {
        cell,
        servers,
        limits,
        path: join(this.directory, nameOf(cell)),
      })
      await Promise.race([once(member, 'message'), once(member, 'exit')])
      if (this.#failure) throw this.#failure
      const client = await connect({ actors, servers, name: nameOf(cell), limits })
      this.#cleanups.push(() => client.close())
      this.clients.push(client)
    }
  }

  /** A read names the customer, since the id of an order does not say which cell has it. */
  clientOf(customer: string): Client {
    return this.clients[cellOf(customer, this.clients.length)]!
  }

  /** Waits until every cell has read its stream, and each order has ended or waits for an event. */
  async settled(): Promise<void> {
    for (const [cell, client] of this.clients.entries()) {
      const { state } = await this.#manager.streams.info(streamOf(cell))
      while (
        (await sequenceOf(client)) < state.last_seq ||
        (await client.count(order, { tag: 'working' })) > 0
      ) {
        if (this.#failure) throw this.#failure
        await delay(250)
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const members = [...this.#members]
    this.#members.clear()
    for (const member of members) member.kill('SIGKILL')
    await Promise.all(members.map(member => once(member, 'exit')))
    for (const cleanup of this.#cleanups.reverse()) await cleanup()
    rmSync(this.directory, { recursive: true, force: true })
  }

  /** Starts a member, and starts it again whenever someone else kills it. */
  #supervise(program: URL, options: MemberOptions): ChildProcess {
    const member = fork(program, [JSON.stringify(options)], { execArgv: [] })
    this.#members.add(member)
    return member.on('exit', (code, signal) => {
      if (!this.#members.delete(member)) return
      if (signal === 'SIGKILL') this.#supervise(program, options)
      else this.#failure = new Error(`the member of ${nameOf(options.cell)} ended with ${signal ?? code}`)
    })
  }
}

/** Returns how far the cell has read its stream, or 0 while its member is away. `fetch` calls the HTTP handler without a server. */
async function sequenceOf(client: Client): Promise<number> {
  const response = await client.fetch(new Request('http://localhost/system'))
  const { system } = (await response.json()) as { system?: { sources?: { sequence: number }[] } }
  return system?.sources?.[0]?.sequence ?? 0
}
