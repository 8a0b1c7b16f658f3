/** Environments for the client contracts: a runtime in this process, one behind its control socket, and one on a shared directory. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Limits } from '#actors/limits/limits.ts'
import * as compose from '#runtime/compose.ts'
import { connect } from '#runtime/connect.ts'
import type { AnyDefinition, Client, Runtime } from '#runtime/index.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { testLimits } from '#test/support/timeouts.ts'

export interface ClientFixture extends AsyncDisposable {
  readonly client: Client
  /**
   * Whether commands are stored even when no runtime is up. Commands sent to a stopped runtime are then not refused, but end
   * in a Timeout that holds the command id to retry with.
   */
  readonly storesCommands?: boolean
  /** `perdure/client`, which lacks the definitions, and cannot tell a stopped runtime from an outage. */
  readonly isWeb?: boolean
  /** Restarts the runtime on the same journal. */
  crash(): Promise<void>
  /** Stops the runtime permanently. */
  stop(): Promise<void>
}

/** @param isLeaving whether the test stops the runtime permanently: the client then waits only briefly for it */
export type FixtureMaker = (
  actors: readonly AnyDefinition[],
  limits?: Partial<Limits>,
  isLeaving?: boolean,
) => Promise<ClientFixture>

/** `crash` restarts the engine within the process, as after a kill. */
export const localFixture: FixtureMaker = async (actors, limits = {}) => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-client-'))
  const runtime = await createRuntime({ authorize: () => true, actors, path, limits, control: false })
  return {
    client: runtime,
    crash: async () => (runtime as Runtime & { restart(): void }).restart(),
    stop: () => runtime.stop(),
    async [Symbol.asyncDispose]() {
      await runtime.stop()
      rmSync(path, { recursive: true, force: true })
    },
  }
}

/** `crash` stops the runtime and starts another; the client loses its socket and reconnects. */
export const remoteFixture: FixtureMaker = async (actors, given = {}, isLeaving = false) => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-client-'))
  const patience = isLeaving ? { remoteAwayMsMax: 200 } : testLimits
  const limits = { controlCloseMsMax: 50, ...patience, ...given }
  const start = () => createRuntime({ authorize: () => true, actors, path, limits })
  let runtime = await start()
  const client = await connect({ authorize: () => true, actors, path, limits })
  return {
    client,
    async crash() {
      await runtime.stop()
      runtime = await start()
    },
    stop: () => runtime.stop(),
    async [Symbol.asyncDispose]() {
      await client[Symbol.asyncDispose]()
      await runtime.stop()
      rmSync(path, { recursive: true, force: true })
    },
  }
}

/** Its transport makes direct calls at first. `crash` lets another runtime take the directory, which it reaches through the control socket. */
export const sharedFixture: FixtureMaker = async (actors, given = {}) => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-client-'))
  const limits = { controlCloseMsMax: 50, ...testLimits, ...given }
  const take = () => compose.createRuntime({ authorize: () => true, actors, path, limits, ifHeld: 'take' })
  const runtimes = [await take()]
  const stop = async () => {
    for (const runtime of runtimes) await runtime.stop()
  }
  return {
    client: runtimes[0]!,
    crash: async () => void runtimes.push(await take()),
    stop,
    async [Symbol.asyncDispose]() {
      await stop()
      rmSync(path, { recursive: true, force: true })
    },
  }
}
