/**
 * A workflow judges a failed charge by the classes of its error, and is canceled within a shield. Its answers outlast a
 * crash, and the disposal of its `using` frees the seat.
 */
import type { Scene } from './scene.ts'

export async function holdSeat(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('seat')
  const handle = () => host.client.actor(host.definitions.seat, key)
  const firstEventAfter = (after: string) =>
    host.awaited(
      host.retried(async () => {
        for await (const first of handle().events({ after })) return first
        throw new Error(`${key} has no event`)
      }),
    )

  await host.awaited(handle().start(undefined))
  const judged = await firstEventAfter('0')
  // Only the process that threw the error tells its namesake apart, so the first answer may be either.
  if (!String(judged.event.matches).endsWith(',true')) findings.push(`${key} has not recognized the decline`)
  await meanwhile()
  await host.awaited(handle().cancel('the customer has left'))
  await host.awaited(handle().send({ type: 'LEAVE' }))
  const { event } = await firstEventAfter(judged.id)
  if (event.type !== 'freed') findings.push(`promise 4: ${key} was canceled, and has not freed its seat`)
  if (event.matches !== judged.event.matches) findings.push(`${key} has other answers after a replay`)
  return `the charge for ${key} fails, and its cancellation frees the seat`
}
