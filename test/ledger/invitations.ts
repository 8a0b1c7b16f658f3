/**
 * An invitation makes a token with `crypto`, which a crash does not change. Once the invitation is erased, the next one
 * under its key has another token, and a reader of the first cannot resume with the second.
 */
import type { Scene } from './scene.ts'

export async function inviteTwice(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('invitation')
  const handle = () => host.client.actor(host.definitions.invitation, key)
  const retried = <Result>(request: () => Promise<Result>) => host.awaited(host.retried(request))
  const firstEventAfter = (after: string) =>
    retried(async () => {
      for await (const first of handle().events({ after })) return first
      throw new Error(`${key} has no event`)
    })

  await host.awaited(handle().start(undefined))
  const invited = await firstEventAfter('0')
  await meanwhile()
  await host.awaited(handle().send({ type: 'ACCEPT' }))
  const accepted = await firstEventAfter(invited.id)
  if (accepted.event.token !== invited.event.token) findings.push(`${key} has another token after a replay`)

  await retried(() => handle().erase())
  await host.awaited(handle().start(undefined))
  await host.awaited(handle().send({ type: 'ACCEPT' }))
  const next = await firstEventAfter('0')
  if (next.event.token === invited.event.token)
    findings.push(`promise 6: ${key} has the token of its predecessor`)
  const resumed = await firstEventAfter(invited.id).catch(error => error)
  if (resumed.code !== 'NotFound')
    findings.push(`a reader of the erased ${key} has resumed with the next one`)
  return `a customer accepts ${key}, which is erased and sent again`
}
