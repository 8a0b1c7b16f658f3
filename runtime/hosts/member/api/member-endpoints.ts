/**
 * What a member answers over NATS besides the verbs of its shards: public requests about any actor, and requests of the command line
 * about the member itself.
 */

import { HEADER_RESERVE_BYTES } from '#cluster/connection/connection-settings.ts'
import { type ClusterClient, type ClusterDeps, PublicService } from '#cluster/index.ts'
import type { Transport } from '#runtime/api/remote/transport.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import type { Endpoint } from '../../embedded/embedded-runtime.ts'
import { type ClusterErasure, ERASURE_VERB } from './cluster-erasure.ts'
import { type JournalTransfers, TRANSFER_VERB } from './journal-transfer.ts'
import { handleMemberVerb, type MemberVerbDeps } from './member-verbs.ts'
import { WireService } from './wire-service.ts'

export interface MemberEndpointsDeps extends HostDeps, ClusterDeps {
  /** The API of the whole cluster, since public requests may be about actors of any shard. */
  readonly api: Transport
  readonly verbs: MemberVerbDeps
  readonly erasure: ClusterErasure
  readonly transfers: JournalTransfers
  /** The member's id. */
  readonly member: string
  /** Version of Perdure. */
  readonly version: string
  readonly client: ClusterClient
  mintId(): string
}

/** Resolves once the servers know the subscriptions. */
export async function openMemberEndpoints(deps: MemberEndpointsDeps): Promise<Endpoint> {
  const { api, verbs, member, version, connection, layout, client, clock, limits, logger } = deps
  const { names } = layout
  const retiring = new AbortController()
  const handler = new WireService({
    retired: retiring.signal,
    api,
    submit: api.submit,
    name: names.name,
    clock,
    limits,
    logger,
    mintId: () => deps.mintId(),
    replyBytesMax: () => connection.maxPayload - HEADER_RESERVE_BYTES,
  })
  const service = await PublicService.open({ connection, names, clock, limits, version, member, handler })
  const stopServing = client.requests.serve(names.member(member, '*'), (verb, body) => {
    if (verb === TRANSFER_VERB) return deps.transfers.handle(body)
    return verb === ERASURE_VERB ? deps.erasure.answer(body) : handleMemberVerb(verbs, verb, body)
  })
  return {
    // Other members answer from now on. Errors do not matter: without a connection no request arrives.
    retire: () => {
      retiring.abort()
      service.retire().catch(() => {})
    },
    close: async () => {
      stopServing()
      await deps.transfers.close()
      await service.close()
    },
  }
}
