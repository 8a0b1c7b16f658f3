/**
 * Remembers the leases in the last reply to each poller, so that a poller which has missed the reply can return them
 * (runtime/api/nats/cluster-queues.ts). The leases would otherwise expire, and an attempt with `once` would be in doubt
 * although it never began.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import type { PollId } from '#runtime/api/nats/cluster-queues.ts'
import type { Lease } from '#runtime/features/queues/worker-verbs.ts'

const POLLERS_MAX = 4_096

export type NumberedPoll = Input<'poll'> & PollId

export class PollReplies {
  readonly #last = new BoundedMap<string, { number: number; leases: Promise<readonly Lease[]> }>(POLLERS_MAX)

  /** Answers a poll. A repeated poll claims nothing, and gets only the leases of the first. */
  poll({ poller, number, ...request }: NumberedPoll, api: Pick<Api, 'poll'>): Promise<readonly Lease[]> {
    const last = this.#last.get(poller)
    if (last !== undefined && last.number === number) return last.leases
    const reply = api.poll(request)
    const leases = reply.then(
      tasks => tasks.map(({ token, lease }) => ({ token, lease })),
      () => [],
    )
    this.#last.keep(poller, { number, leases })
    return reply
  }
}
