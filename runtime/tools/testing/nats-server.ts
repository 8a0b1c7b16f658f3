/** A local nats-server for cluster tests and experiments. */

import { OptionNames } from '#actors/options/option-names.ts'

export interface NatsServerOptions {
  /** Client port on 127.0.0.1. Default: a free port. */
  readonly port?: number
  /** JetStream's storage directory, which is kept. Default: a temporary one, removed with the server. */
  readonly storeDir?: string
  /** Number of cores to use. Default: all. */
  readonly cores?: number
  /** Text appended to the configuration file, such as accounts or limits. */
  readonly config?: string
}

const SERVER_OPTIONS = new OptionNames<NatsServerOptions>('startNatsServer', {
  port: true,
  storeDir: true,
  cores: true,
  config: true,
})

export interface NatsServer extends AsyncDisposable {
  /** `nats://127.0.0.1:15001`, for `cluster.servers` */
  readonly url: string
  stop(): Promise<void>
}

/**
 * Starts a nats-server with JetStream on 127.0.0.1. The server never outlives this process. The function uses the
 * binary that `PERDURE_NATS_SERVER` names, or an installed nats-server. If there is neither, it downloads a binary into
 * the user's cache.
 * @throws PerdureError `Unavailable` if no binary can be found or downloaded
 * @example
 * await using nats = await startNatsServer()
 * await using runtime = await createRuntime({ actors: [order], path, cluster: { servers: nats.url } })
 */
export async function startNatsServer(options: NatsServerOptions = {}): Promise<NatsServer> {
  SERVER_OPTIONS.assertForSetup(options)
  const { startNatsServer } = await import('./nats-server/start-server.ts')
  const server = await startNatsServer(options)
  const stop = () => server.stop()
  return { url: server.url, stop, [Symbol.asyncDispose]: stop }
}
