/** A transport that has only the given verbs, as a stand-in for a connection that is slow or loses replies. */
import assert from 'node:assert/strict'
import type { Api } from '#actors/contract/contract.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type Transport, throughVerbs } from '#runtime/api/remote/transport.ts'
import { forwardingApi } from '#runtime/core/views/forwarding-api.ts'
import { noBlobs } from './no-blobs.ts'

export function verbTransport(verbs: Partial<Api>, limits: Limits): Transport {
  const api = { ...forwardingApi(verb => assert.fail(`unexpected request: ${verb}`)), ...verbs }
  return { ...api, ...throughVerbs(api, limits), blobs: noBlobs }
}
