/**
 * The connections to the providers and the shop. They use HTTP/1.1, where a call that times out closes its connection.
 * With HTTP/2, all calls share one connection, which stays in use for minutes after a firewall has silently dropped it.
 */
import { Agent, type Dispatcher, EnvHttpProxyAgent } from 'undici'

const { NODE_USE_ENV_PROXY, NODE_OPTIONS = '' } = process.env
/** Node.js applies these settings only to its own dispatcher. */
const usesProxy =
  NODE_USE_ENV_PROXY === '1' || [...process.execArgv, ...NODE_OPTIONS.split(' ')].includes('--use-env-proxy')

const http1 = { allowH2: false }

export const dispatcher: Dispatcher = usesProxy
  ? new EnvHttpProxyAgent({ ...http1, requestTls: http1 })
  : new Agent(http1)
