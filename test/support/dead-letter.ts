/** Makes dead letters. An event whose step fails becomes one only if no sender waits for the refusal. */
import { connect } from '@nats-io/transport-node'
import type { AnyEventObject } from 'xstate'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { Client } from '#runtime/index.ts'
import { sendUnawaited } from './engine-fixture.ts'
import { until } from './until.ts'

/**
 * Sends an event that fails, and resolves once it is a dead letter.
 * @param servers those of a cluster with the default name. Without them, `client` must be an embedded runtime.
 */
export async function makeDeadLetter(
  client: Client,
  target: string,
  event: AnyEventObject,
  servers?: string,
): Promise<void> {
  const { deadLetters } = await client.stats()
  if (servers === undefined) await sendUnawaited(client as EmbeddedRuntime, target, event)
  else {
    const connection = await connect({ servers })
    connection.publish(`perdure.cmd.${target.replace('/', '.')}`, JSON.stringify(event))
    await connection.drain()
  }
  await until(async () => (await client.stats()).deadLetters > deadLetters || undefined)
}
