/**
 * A person who asks to be erased. The person's actors live through the weeks since the last erasure, with all their
 * deploys and prunings. The manual's recipe must then leave nothing of those actors, and must spare a neighbor.
 */
import { join } from 'node:path'
import { erasePerson } from '#test/support/erase-person.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { filesWith } from '#test/support/stored-text.ts'
import type { Life } from './life.ts'

/** The email address of each life's present person. */
const emails = new WeakMap<Life, string>()

/** A text that the person's actors store, and that the search is not given. */
const phoneOf = (email: string) => `PHONE-${email.split('@')[0]}-`

/** The person's actors that never end, and so need an upgrade with each version. */
export function lastingActorsOfPerson(life: Life): string[] {
  return ['device', 'tally'].map(type => `${type}/${emails.get(life)}`)
}

export async function welcomePerson(life: Life): Promise<void> {
  const email = `ann.${life.day}@example.com`
  const note = phoneOf(email)
  emails.set(life, email)
  for (const address of lastingActorsOfPerson(life))
    for (let count = 0; count < 12; count++) await life.actor(address).send({ type: 'PING', note })
  await life.actor(`device/${email}`).send({ type: 'PHOTO', file: new Blob([note]) })
  await life.actor(`agent/${email}`).send({ type: 'MESSAGE', message: `Call me at ${note}.` })
  await life.actor(`order/first-${life.day}`).start({ email: email.toUpperCase(), note })
}

export async function erasePresentPerson(life: Life): Promise<void> {
  const { runtime, types, findings, day } = life
  const email = emails.get(life)!
  const neighbor = `order/neighbor-${day}`
  await life.actor(`order/last-${day}`).start({ email, note: phoneOf(email) })
  await life.actor(neighbor).start({ email: `jo${email}`, referrer: email })
  const left = await erasePerson(runtime as never, [
    ...[types.device, types.tally, types.agent].map(definition => ({
      definition,
      field: 'key',
      text: email,
    })),
    { definition: types.order, field: 'context.email', text: email },
  ])
  const ids = left.actors.map(({ id }) => id).join()
  if (ids !== neighbor || left.otherHits.length > 0)
    findings.push(`the erasure of ${email} has left [${ids}]`)
  const { path, remove } = temporaryDirectory()
  await runtime.backup(join(path, 'backup'))
  if (filesWith(path, phoneOf(email)).length > 0)
    findings.push(`the files still have the phone number of ${email}`)
  remove()
}
