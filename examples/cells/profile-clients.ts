/**
 * How a member of a cell of orders reaches the cells of profiles, so that an outage of one does not stop all orders.
 */
import type { Client } from 'perdure'
import { cellOf } from './routing.ts'

/** Makes a request with the client of the cell that has the profile with this key. The caller retries a failure. */
export type WithProfileCell = <Result>(
  key: string,
  request: (cell: Client) => Promise<Result>,
) => Promise<Result>

/**
 * A question to a cell that is down stays open until its timeout, and meanwhile counts toward its shard's 1,000 running
 * activities (`activitiesRunningMax`). Without this limit, such questions would leave no room for any other activity.
 */
const OPEN_REQUESTS_MAX = 500

class ProfileCellClient {
  readonly #connect: () => Promise<Client>
  #connecting: Promise<Client> | undefined
  #openRequests = 0

  constructor(connect: () => Promise<Client>) {
    this.#connect = connect
    // A member must be able to start while the cell is down. The next request then connects again.
    this.#client().catch(() => {})
  }

  async request<Result>(make: (cell: Client) => Promise<Result>): Promise<Result> {
    if (this.#openRequests >= OPEN_REQUESTS_MAX)
      throw new Error(`the cell of profiles has not yet answered ${OPEN_REQUESTS_MAX} earlier requests`)
    this.#openRequests++
    try {
      return await make(await this.#client())
    } finally {
      this.#openRequests--
    }
  }

  #client(): Promise<Client> {
    this.#connecting ??= this.#connect().catch((error: unknown) => {
      this.#connecting = undefined
      throw error
    })
    return this.#connecting
  }
}

/** @param connectors a function for each cell of profiles that connects to it, in the same order in every process */
export function connectToProfileCells(connectors: readonly (() => Promise<Client>)[]): WithProfileCell {
  const clients = connectors.map(connect => new ProfileCellClient(connect))
  return (key, request) => clients[cellOf(key, clients.length)]!.request(request)
}
