/** Where the bank runs: in one process on virtual time, or on two members that are killed. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import * as xstate from 'xstate'
import * as perdure from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { type Bank, type Build, bankOf, type Service } from './actors.ts'
import type { Setting } from './member.ts'

export interface Host extends AsyncDisposable {
  readonly client: perdure.Client
  readonly bank: Bank
  setDown(service: Service, isDown: boolean): void
  pass(ticks: number): Promise<void>
  /** Kills each process in turn, and starts it with the changes. With `downMs`, none runs for so long. */
  restart(changes: Partial<Build>, downMs?: number): Promise<void>
}

export const THIS_BUILD = new URL('../../../dist/bundle/index.js', import.meta.url).href
const MEMBER = new URL('./member.ts', import.meta.url)
const logger = { warn() {}, error() {} }

/** Its wallets never learn of tips, since its definitions are made once. */
export function embeddedHost(): Host {
  const tickMs = 20_000
  const build: Build = {}
  const down: Partial<Record<Service, boolean>> = {}
  const bank = bankOf(perdure, xstate, build, { tickMs, isDown: service => down[service] === true })
  const client = new VirtualTimeRuntime({ actors: Object.values(bank), logger })
  return {
    client,
    bank,
    setDown: (service, isDown) => Object.assign(down, { [service]: isDown }),
    pass: ticks => client.advance(ticks * tickMs),
    async restart(changes, downMs = 0) {
      Object.assign(build, changes)
      client.clock.moveTo(client.clock.now() + downMs)
      await client.crash()
    },
    [Symbol.asyncDispose]: () => client.stop(),
  }
}

/** @param first URL of the build of Perdure on which the members begin */
export async function clusterHost(first = THIS_BUILD) {
  const tickMs = 400
  const server = await startNatsServer()
  const directory = mkdtempSync(join(tmpdir(), 'perdure-bank-'))
  const build: Build = {}
  const names = ['a', 'b']
  const members = new Map<string, ChildProgram>()
  const killAll = () => Promise.all([...members.values()].map(member => member.end()))

  async function replace(name: string, signal?: NodeJS.Signals, url = THIS_BUILD): Promise<void> {
    await members.get(name)?.end(signal)
    const setting: Setting = { perdure: url, build, tickMs, servers: server.url, directory, name }
    members.set(name, await ChildProgram.start(MEMBER, [JSON.stringify(setting)]))
  }

  for (const name of names) await replace(name, undefined, first)

  const bank = bankOf(perdure, xstate, { hasTips: true }, { tickMs, isDown: () => false })
  const host: Host = {
    bank,
    client: await perdure.connect({
      servers: server.url,
      actors: Object.values(bank),
      limits: testLimits,
      logger,
    }),
    setDown(service, isDown) {
      if (isDown) writeFileSync(join(directory, service), '')
      else rmSync(join(directory, service), { force: true })
    },
    pass: ticks => delay(ticks * tickMs),
    async restart(changes, downMs) {
      Object.assign(build, changes)
      if (downMs !== undefined) await killAll().then(() => delay(downMs))
      for (const name of names) await replace(name)
    },
    async [Symbol.asyncDispose]() {
      await host.client.close()
      await killAll()
      await server.stop()
      rmSync(directory, { recursive: true, force: true })
    },
  }
  return Object.assign(host, { names, servers: server.url, replace })
}
