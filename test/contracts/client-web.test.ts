/** The client contracts on `perdure/client`, through a real HTTP server. For the methods that it lacks, the runtime's own handles stand in. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createClient } from '#runtime/addons/web/client.ts'
import type { AnyDefinition } from '#runtime/index.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { clientContract } from './client.contract.ts'
import { clientBlobsContract } from './client-blobs.contract.ts'
import { clientDeferredContract } from './client-deferred.contract.ts'
import { clientErrorsContract } from './client-errors.contract.ts'
import { type FixtureMaker, localFixture } from './client-fixtures.ts'
import { clientFollowingContract } from './client-following.contract.ts'
import { clientStacksContract } from './client-stacks.contract.ts'
import { clientWaitsContract } from './client-waits.contract.ts'

function overlaid<Base extends object>(base: Base, own: object): Base {
  return new Proxy(base, {
    get(_, name) {
      const owner = name in own ? own : base
      const value: unknown = Reflect.get(owner, name)
      return typeof value === 'function' ? value.bind(owner) : value
    },
  })
}

/** `crash` also cuts every connection. */
const webFixture: FixtureMaker = async (actors, limits) => {
  const local = await localFixture(actors, limits)
  const server = createServer(local.client.handler)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const web = createClient({
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    timeoutMs: TIMEOUT_MS,
  })
  const actor = (definition: AnyDefinition, key: string) =>
    overlaid(local.client.actor(definition, key), web.actor(definition.type, key))
  return {
    client: overlaid(local.client, { actor }),
    isWeb: true,
    stop: local.stop,
    crash() {
      server.closeAllConnections()
      return local.crash()
    },
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections()
      await local[Symbol.asyncDispose]()
    },
  }
}

for (const contract of [
  clientContract,
  clientDeferredContract,
  clientErrorsContract,
  clientFollowingContract,
  clientStacksContract,
  clientWaitsContract,
  clientBlobsContract,
])
  contract('over fetch', webFixture)
