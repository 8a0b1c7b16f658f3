/** Opens the stream of a verb, and tells `stream.ts` the id of each item. */

import { type Api, type Input, type VerbName, verbOf } from '#actors/contract/contract.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { WarningLogger } from '#actors/options/option-names.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { type EventWithId, eventsUntilEnd } from '#runtime/core/handle/events-until-end.ts'
import type { StateSource } from '#runtime/core/handle/service.ts'
import { callByName } from '#runtime/core/views/forwarding-api.ts'
import type { Streamed } from './stream.ts'

interface VerbStream extends Pick<Streamed, 'idOf' | 'marksEnd'> {
  readonly items: AsyncIterable<object>
}

interface Deps {
  readonly watch?: StateSource['watch']
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: WarningLogger
  readonly isLocal?: boolean
}

export async function streamOf(
  api: Api,
  name: VerbName,
  input: Readonly<Record<string, unknown>>,
  deps: Deps,
): Promise<VerbStream> {
  if (name === 'events' && input.until === 'done') return streamUntilEnd(api, input as Input<'events'>, deps)
  // A stream without `after` would go on with the next actor under the key. Only the listeners of a client want that.
  const followsOneActor = name === 'events' && deps.isLocal !== true
  const start = followsOneActor && { after: await startOf(api, input as Input<'events'>) }
  const idField = verbOf(name).stream!.id
  // A stream whose items have no field for their id announces each id through `onId`.
  const ids: string[] = []
  const items = callByName(api, name, { ...input, ...start, onId: (id: string) => ids.push(id) })
  const idOf = (item: object) => (idField === undefined ? ids.pop() : String(Reflect.get(item, idField)))
  return { items: items as AsyncIterable<object>, idOf }
}

/** Returns the id after which a stream of events begins. By default it begins now. */
async function startOf(api: Api, { address, after }: Input<'events'>): Promise<string> {
  return after ?? String((await api.get({ address }))?.seq ?? 0)
}

async function streamUntilEnd(
  api: Api,
  input: Input<'events'>,
  { watch, clock, limits, logger }: Deps,
): Promise<VerbStream> {
  if (watch === undefined) throw new UnavailableError('this server cannot watch actors', undefined, false)
  const { address, signal } = input
  const after = await startOf(api, input)
  async function* follow(closing: AbortSignal): AsyncGenerator<EventWithId> {
    const ids: string[] = []
    for await (const event of api.events({ address, after, signal: closing, onId: id => ids.push(id) }))
      yield { id: ids.pop(), event }
  }
  const events = eventsUntilEnd({ api, watch, clock, limits, logger }, { address, after, signal, follow })
  let lastId: string | undefined
  async function* items(): AsyncGenerator<object> {
    for await (const { id, event } of events) {
      lastId = id
      yield event
    }
  }
  return { items: items(), idOf: () => lastId, marksEnd: true }
}
