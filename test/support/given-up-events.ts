/** A consumer group that has copies of an actor's events in every place where it keeps any. All texts of that actor begin with `secret-`. */
import assert from 'node:assert/strict'
import type { Client } from '#runtime/index.ts'
import { person } from './note-taker.ts'
import { untilEqual } from './until.ts'

export const SECRET_KEY = 'secret-key'

type User = Pick<Client, 'actor' | 'consumerGroup' | 'deadLetters'>

export async function lettersOf(client: User) {
  const letters = []
  for await (const letter of client.deadLetters.list()) letters.push(letter)
  return letters
}

/** Leaves one letter of `bob`. Of the other actor, two letters are left, one was dropped, and one is being retried. */
export async function giveUpEvents(client: User, name: string) {
  const group = await client.consumerGroup(name, person, { from: 'start' })
  const refuse = ({ event }: { event: { text: string } }) => {
    throw new Error(`cannot mail ${event.text.slice(0, 20)}`)
  }
  const consumer = group.consume(refuse, { retry: { attempts: 1 } })
  // The last is too large for a copy.
  for (const text of ['secret-dropped', 'secret-retried', 'secret-left', 'secret-'.repeat(40_000)])
    await client.actor(person, SECRET_KEY).send({ type: 'NOTE', text })
  await client.actor(person, 'bob').send({ type: 'NOTE', text: 'public' })
  await untilEqual(async () => (await group.status()).deadLettered, 5)
  await consumer.stop()
  const letters = await lettersOf(client)
  const idOf = (text: string) => letters.find(({ error }) => error.message.includes(text))!.id
  await client.deadLetters.drop(idOf('secret-dropped'))
  await client.deadLetters.retry(idOf('secret-retried'))
  return group
}

/** The group still works, and the letter of `bob` can be retried. */
export async function assertOnlyBobIsLeft(client: User, name: string): Promise<void> {
  const [letter, ...others] = await lettersOf(client)
  assert.deepEqual(others, [])
  await client.deadLetters.retry(letter!.id)
  const group = await client.consumerGroup(name, person)
  const texts: string[] = []
  const consumer = group.consume(({ event }) => void texts.push(event.text))
  await untilEqual(async () => (await group.status()).pending, 0)
  await consumer.stop()
  assert.deepEqual(texts, ['public'])
}
