/**
 * A runtime with a real journal, for tests that are not about how the journal is written. With full effort it uses a writer
 * thread, as in production. With short effort it does not, since starting a thread takes longer than most of these tests.
 * Its HTTP API is open.
 */
import * as compose from '#runtime/compose.ts'
import type { EventTimeEmbedded } from '#runtime/hosts/embedded/event-time.ts'
import type { Runtime } from '#runtime/index.ts'
import { isFull } from './effort.ts'

const DISK = { ownThread: isFull }

export async function createRuntime(options: compose.RuntimeOptions): Promise<Runtime> {
  const { authorize = () => true, redact } = options
  return Object.assign(await compose.createEmbeddedRuntime(options, DISK), { access: { authorize, redact } })
}

/** Like `createRuntime`, in event time. */
export async function createEventTimeRuntime(options: compose.RuntimeOptions): Promise<EventTimeEmbedded> {
  return (await createRuntime({ ...options, time: 'event' })) as EventTimeEmbedded
}
