/** The options of a nats-server, and the configuration file generated from them. */
import { availableParallelism } from 'node:os'

export interface ServerOptions {
  /** The server's name in its cluster and its log. */
  readonly name?: string
  /** Client port on 127.0.0.1. Default: a free port. */
  readonly port?: number
  /** JetStream's storage directory. Default: a temporary one, removed with the server. */
  readonly storeDir?: string
  /** Whether each append is synced to the disk before it is acknowledged. */
  readonly syncAlways?: boolean
  /** Number of cores to use. Default: all. One uses the least CPU when a few cores are shared with clients. */
  readonly cores?: number
  readonly maxPayloadBytes?: number
  /** JetStream's domain. */
  readonly domain?: string
  readonly tls?: { readonly cert: string; readonly key: string; readonly ca?: string }
  readonly cluster?: ClusterOptions
  /** Text appended to the `jetstream` block. */
  readonly jetstream?: string
  /** Text appended to the configuration file, such as accounts, users or limits. */
  readonly config?: string
}

export interface ClusterOptions {
  readonly name: string
  readonly port: number
  /** The ports through which this server reaches the others. */
  readonly routes: readonly number[]
  /** Whether it tells clients and other servers its addresses, as servers do by default. */
  readonly advertises?: boolean
}

export interface ServerPlace {
  readonly port: number
  readonly monitorPort: number
  readonly storeDir: string
}

/** For a server that shares its machine with its clients. */
export function halfOfTheCores(): number {
  return Math.max(1, Math.floor(availableParallelism() / 2))
}

export function configurationOf(options: ServerOptions, place: ServerPlace): string {
  const { name, syncAlways = false, maxPayloadBytes, domain, tls, cluster, jetstream, config = '' } = options
  const lines = [
    `listen: "127.0.0.1:${place.port}"`,
    `http: "127.0.0.1:${place.monitorPort}"`,
    ...(name === undefined ? [] : [`server_name: ${quoted(name)}`]),
    ...(maxPayloadBytes === undefined ? [] : [`max_payload: ${maxPayloadBytes}`]),
    'jetstream {',
    `  store_dir: ${quoted(place.storeDir)}`,
    ...(syncAlways ? ['  sync_interval: always'] : []),
    ...(domain === undefined ? [] : [`  domain: ${quoted(domain)}`]),
    ...(jetstream === undefined ? [] : [`  ${jetstream}`]),
    '}',
    ...(tls === undefined ? [] : tlsLines(tls)),
    ...(cluster === undefined ? [] : clusterLines(cluster)),
    config,
  ]
  return `${lines.join('\n')}\n`
}

function tlsLines({ cert, key, ca }: NonNullable<ServerOptions['tls']>): string[] {
  const verify = ca === undefined ? [] : [`  ca_file: ${quoted(ca)}`, '  verify: true']
  return ['tls {', `  cert_file: ${quoted(cert)}`, `  key_file: ${quoted(key)}`, ...verify, '}']
}

/** By default advertises no usable address, so that servers and clients cannot bypass a test's proxy. */
function clusterLines({ name, port, routes, advertises }: ClusterOptions): string[] {
  return [
    'cluster {',
    `  name: ${quoted(name)}`,
    `  listen: "127.0.0.1:${port}"`,
    ...(advertises === true ? [] : ['  no_advertise: true', '  advertise: "127.0.0.1:1"']),
    `  routes: [${routes.map(route => quoted(`nats://127.0.0.1:${route}`)).join(', ')}]`,
    '}',
  ]
}

function quoted(text: string): string {
  return JSON.stringify(text)
}
