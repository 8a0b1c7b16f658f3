/** An uploaded file reaches its actor, though another with the same bytes expires in between. An erasure then deletes it at once. */
import { createHash } from 'node:crypto'
import type { Scene } from './scene.ts'

/** @param restart also makes retention look for expired actors. */
export async function upload(scene: Scene, restart: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const [old, key] = [scene.newId('letter'), scene.newId('letter')]
  const handle = (of: string) => host.client.actor(host.definitions.letter, of)
  const body = `the file of ${key}`
  const input = { $blob: createHash('sha256').update(body).digest('hex'), size: body.length }
  const request = (init?: RequestInit) =>
    host.awaited(host.client.fetch(new Request(`http://localhost/blobs/${input.$blob}`, init)))
  const isStored = async () => (await host.awaited((await request()).text())) === body

  await host.awaited(handle(old).start(new Blob([body])))
  await request({ method: 'PUT', body })
  await host.awaited(handle(old).send({ type: 'END' }))
  await host.pass(10)
  await restart()
  await host.settle()
  await host.awaited(host.client.compact())
  const hasExpired = (await host.awaited(handle(old).getSnapshot())) === undefined
  if (await isStored()) await host.awaited(scene.http(`/actors/letter/${key}/start`, { input }))
  else findings.push(`promise 1: ${body} was deleted between its upload and its start`)

  await host.awaited(Promise.all([old, key].map(of => handle(of).erase())))
  if (await isStored()) findings.push(`promise 6: ${body} can be read after its erasure`)
  return `a client uploads ${body}${hasExpired ? ', whose last holder expires' : ''}`
}
