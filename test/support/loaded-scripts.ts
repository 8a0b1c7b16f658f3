/**
 * A program that runs an actor embedded, then tries to connect to a cluster that does not exist. After each it prints,
 * as a line of JSON, which scripts of NATS and of Perdure's cluster code are loaded, according to V8's inspector.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { type Debugger, type InspectorNotification, Session } from 'node:inspector'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const loaded = new Set<string>()
const session = new Session()
session.connect()
session.on('Debugger.scriptParsed', ({ params }: InspectorNotification<Debugger.ScriptParsedEventDataType>) =>
  loaded.add(params.url),
)
session.post('Debugger.enable')

function say(): void {
  const found = [...loaded].filter(url => /@nats-io|\/cluster\/.+\.ts$|runtime\/hosts\/member\//.test(url))
  process.stdout.write(`${JSON.stringify({ all: loaded.size, found })}\n`)
}

const { connect, createRuntime } = await import('#runtime/index.ts')
const { strict } = await import('./http-fixture.ts')
const path = mkdtempSync(join(tmpdir(), 'perdure-embedded-'))
const runtime = await createRuntime({ actors: [strict], path })
await runtime.actor(strict, 's-1').send({ type: 'ADD', n: 1 })
const client = await connect({ actors: [strict], path })
await client.actor(strict, 's-1').ask({ type: 'ADD', n: 2 })
await client[Symbol.asyncDispose]()
await runtime.stop()
say()
await connect({ actors: [strict], servers: 'nats://127.0.0.1:1' }).catch(() => {})
say()
rmSync(path, { recursive: true, maxRetries: 20 })
session.disconnect()
