/**
 * Starts a gateway in a separate process.
 */

import { Child } from '../child.ts'
import { ProcessError } from '../errors.ts'
import { answerMsMax, faultsWith, type GatewayFaults, noFaults } from './faults.ts'

export interface RunningGateway {
  readonly port: number
  /** Time limit for clients to wait for an answer, in milliseconds. */
  readonly answerMsMax: number
  /** Changes the simulated faults; omitted ones stay as they are. */
  misbehave(faults: Partial<GatewayFaults>): Promise<void>
  stop(): Promise<void>
}

export interface GatewayOptions {
  readonly ledger: string
  readonly log: string
  readonly faults?: Partial<GatewayFaults>
}

/** @throws SetupError for invalid faults, ProcessError when it does not start. */
export async function startGateway({ ledger, log, faults = {} }: GatewayOptions): Promise<RunningGateway> {
  const behaviour = faultsWith(noFaults, faults)
  const written = Object.entries(behaviour).map(pair => pair.join('='))
  const listening = Promise.withResolvers<number>()
  const child = await Child.start<{ port: number }, never>(
    new URL('./gateway-process.ts', import.meta.url),
    [ledger, written.join()],
    log,
    message => listening.resolve(message.port),
  )
  child.ended
    .then(({ code, signal }) =>
      listening.reject(new ProcessError(`the gateway ended (${signal ?? `code ${code}`}): see ${log}`)),
    )
    .catch(listening.reject)
  const port = await listening.promise
  return {
    port,
    answerMsMax: answerMsMax(behaviour),
    async misbehave(changed) {
      const response = await fetch(`http://127.0.0.1:${port}/faults`, {
        method: 'POST',
        body: JSON.stringify(changed),
      })
      if (!response.ok) throw new ProcessError(`gateway: POST /faults: ${await response.text()}`)
    },
    async stop() {
      child.kill()
      await child.ended
    },
  }
}
