/** A read error of a real server's store, which NATS reports as "no message found". */
import { mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import type { NatsConnection } from '@nats-io/transport-node'
import type { NatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { jetstreamOf, reconnected } from './nats-fixture.ts'

/** Appends enough to a stream that its earlier messages no longer share a file with later ones. */
export async function fillFirstFile(nc: NatsConnection, subject: string): Promise<void> {
  for (let count = 0; count < 10; count++) await jetstreamOf(nc).publish(subject, new Uint8Array(900_000))
}

/** Makes the first file of a stream unreadable. A restart empties the server's cache of that file before. */
export async function breakFirstFile(server: NatsServer, nc: NatsConnection, stream: string): Promise<void> {
  const isBack = reconnected(nc)
  await server.kill()
  await server.restart()
  const file = join(server.storeDir, 'jetstream/$G/streams', stream, 'msgs/1.blk')
  renameSync(file, join(server.storeDir, 'away.blk'))
  mkdirSync(file)
  await isBack
}
