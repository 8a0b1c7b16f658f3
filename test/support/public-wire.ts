/** Serves a runtime's API over the public NATS protocol on a real server. No cluster is needed: the protocol is the same. */
import type { TestContext } from 'node:test'
import { headers, type MsgHdrs, type NatsConnection } from '@nats-io/transport-node'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { connectCluster } from '#cluster/connection/connection.ts'
import { HEADER_RESERVE_BYTES } from '#cluster/connection/connection-settings.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { PublicService } from '#cluster/service/public-service.ts'
import { throughVerbs } from '#runtime/api/remote/transport.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { WireService, type WireServiceDeps } from '#runtime/hosts/member/api/wire-service.ts'
import { TIMEOUT_MS, testLimits } from './timeouts.ts'

export interface WireOptions {
  readonly name: string
  readonly member?: string
  readonly limits?: Partial<Limits>
  readonly replyBytesMax?: number
}

export async function publicWire(
  t: Pick<TestContext, 'after'>,
  servers: string,
  api: WireServiceDeps['api'],
  { name, member = 'm1', limits: given, replyBytesMax }: WireOptions,
): Promise<PublicService> {
  const connection = await connectCluster({ servers }, member)
  const clock = new SystemClock()
  const limits = limitsWith({ ...testLimits, ...given })
  const handler = new WireService({
    submit: throughVerbs(api, limits).submit,
    api,
    name,
    clock,
    limits,
    logger: { warn() {}, error() {} },
    mintId: mintCommandId,
    replyBytesMax: () => replyBytesMax ?? connection.maxPayload - HEADER_RESERVE_BYTES,
  })
  const names = namesOf(name)
  const service = await PublicService.open({
    connection,
    names,
    clock,
    limits,
    version: '0.0.1',
    member,
    handler,
  })
  t.after(async () => {
    await service.close()
    await connection.close()
  })
  return service
}

export interface ReceivedReply {
  readonly head: MsgHdrs | undefined
  readonly bytes: Uint8Array
  /** The parsed body of a JSON answer; otherwise empty. */
  readonly body: Record<string, unknown>
}

export async function requested(
  nc: NatsConnection,
  subject: string,
  body: unknown = undefined,
  fields: Readonly<Record<string, string>> = {},
): Promise<ReceivedReply> {
  const head = headers()
  for (const [name, value] of Object.entries(fields)) head.set(name, value)
  const bytes = body === undefined ? '' : body instanceof Uint8Array ? body : JSON.stringify(body)
  const answer = await nc.request(subject, bytes, { headers: head, timeout: TIMEOUT_MS })
  const isJson = answer.headers?.get('content-type') === 'application/json'
  return { head: answer.headers, bytes: answer.data, body: isJson ? answer.json() : {} }
}
