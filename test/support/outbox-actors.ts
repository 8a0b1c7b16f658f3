/** The actor of the outbox's tests: it lists what it has received. */
import { z } from 'zod'
import { type Client, defineWorkflow } from '#runtime/index.ts'

export const list = defineWorkflow({
  type: 'list',
  version: '1',
  input: z.object({ owner: z.string() }),
  events: { ADD: z.object({ item: z.unknown() }) },
  context: { items: [] as unknown[] },
  *run({ receive, context }) {
    for (;;) context.items.push((yield* receive('ADD')).item)
  },
})

export const OWNER = { owner: 'ann' }

export function add(item: unknown): { type: 'ADD'; item: unknown } {
  return { type: 'ADD', item }
}

export async function itemsOf(client: Client, key: string): Promise<unknown[] | undefined> {
  return (await client.actor(list, key).getSnapshot())?.context.items
}

export async function lettersOf(client: Client): Promise<string[]> {
  const letters: string[] = []
  for await (const { address, event, error } of client.deadLetters.list())
    letters.push(`${address} ${event} ${error.code}`)
  return letters.sort()
}
