/**
 * The connections to one provider, or to the shop. With HTTP/2, all calls share one connection, and a call that times
 * out leaves it open. If a firewall has dropped that connection in silence, every call would fail for minutes. So after
 * a call without an answer, later calls get new connections.
 */
import { Agent, type Dispatcher, EnvHttpProxyAgent } from 'undici'

const { NODE_USE_ENV_PROXY, NODE_OPTIONS = '' } = process.env
/** Node.js applies these settings only to its own dispatcher. */
const usesProxy =
  NODE_USE_ENV_PROXY === '1' || [...process.execArgv, ...NODE_OPTIONS.split(' ')].includes('--use-env-proxy')

const newDispatcher = (): Dispatcher => (usesProxy ? new EnvHttpProxyAgent() : new Agent())

export class Connections {
  #dispatcher = newDispatcher()

  /** Makes a request, which must reject only if it gets no answer. */
  async use<Response>(request: (dispatcher: Dispatcher) => Promise<Response>): Promise<Response> {
    const used = this.#dispatcher
    try {
      return await request(used)
    } catch (error) {
      if (used === this.#dispatcher) {
        this.#dispatcher = newDispatcher()
        // The other calls on the old connections may still get their answers.
        used.close().catch(() => {})
      }
      throw error
    }
  }
}
