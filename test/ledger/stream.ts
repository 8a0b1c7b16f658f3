/** The application's stream, for runs with a source. Each actor has a subject. */
import type { JetStreamClient, StreamAPI } from '@nats-io/jetstream'
import { type StreamSource, streamSource } from '#runtime/addons/source/index.ts'
import { until } from '#test/support/until.ts'
import type { Definitions } from './actors/definitions.ts'
import type { Actor, Scene } from './scene.ts'

export interface Stream {
  readonly servers: string
  readonly js: JetStreamClient
  readonly streams: StreamAPI
  /** If given, the source connects through it. */
  readonly link?: { readonly url: string; refuse(): Promise<void>; heal(): Promise<void> }
}

export function sourceOf({ servers, link }: Stream, definitions: Definitions): StreamSource {
  return streamSource({
    name: 'notes',
    servers,
    ...(link && { servers: link.url }),
    stream: 'ORDERS',
    route(message, to) {
      const {
        type,
        key,
        name,
        secret,
        id = name,
      } = message.json<Actor & { name: string; secret: string; id?: string }>()
      to.actor(definitions[type], key).send({ type: 'NOTE', name, secret }, { id })
    },
  })
}

/** Waits until the source has read everything, and resumes it if it waits after a restore. */
export async function drainStream(scene: Scene): Promise<void> {
  const { stream } = scene.host
  if (stream === undefined) return
  const { last_seq: last } = (await stream.streams.info('ORDERS')).state
  await until(async () => {
    const { system } = await scene.http<{
      system: { sources: { state: string; sequence: number; lag?: number }[] }
    }>('/system')
    const { state, sequence, lag } = system.sources[0]!
    if (state === 'waiting') await scene.http('/sources/resume', { name: 'notes' })
    return (state === 'reading' && lag !== undefined && sequence >= last) || undefined
  })
}

/** An erasure does not reach the stream, so the application deletes the actor's messages. */
export async function eraseFromStream(scene: Scene, { key }: Actor): Promise<void> {
  await drainStream(scene)
  await scene.host.stream?.streams.purge('ORDERS', { filter: `orders.${key}` })
}
