/**
 * A runtime with a real journal, for tests that are not about how the journal is written. With full effort every fourth
 * runtime uses a writer thread, as in production; starting a thread takes longer than most of these tests.
 */
import * as compose from '../../runtime/compose.js'
import type { EventTimeEmbedded } from '../../runtime/hosts/embedded/event-time.js'
import type { Runtime } from '../../runtime/index.js'
import { isFull } from './effort.js'

const WITH_THREAD_EVERY = 4
let made = 0

export function createRuntime(options: compose.RuntimeOptions): Promise<Runtime> {
  return compose.createEmbeddedRuntime(options, disk())
}

/** Like `createRuntime`, in event time. */
export async function createEventTimeRuntime(options: compose.RuntimeOptions): Promise<EventTimeEmbedded> {
  return (await compose.createEmbeddedRuntime({ ...options, time: 'event' }, disk())) as EventTimeEmbedded
}

function disk() {
  return { ownThread: isFull && made++ % WITH_THREAD_EVERY === 0 }
}
