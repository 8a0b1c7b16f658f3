/** An actor that emits the events listed in each PUBLISH. */
import { enqueueActions, setup } from 'xstate'
import { type Client, defineMachine } from '#runtime/index.ts'

export type News = { type: 'story'; n: number; text?: string } | { type: 'rumour' }

const newsroomMachine = setup({
  types: {
    events: {} as { type: 'PUBLISH'; news: readonly News[] } | { type: 'CLOSE' },
    emitted: {} as News,
  },
}).createMachine({
  id: 'newsroom',
  initial: 'open',
  states: {
    open: {
      on: {
        PUBLISH: {
          actions: enqueueActions(({ event, enqueue }) => {
            for (const news of event.news) enqueue.emit(news)
          }),
        },
        CLOSE: 'closed',
      },
    },
    closed: { type: 'final' },
  },
})

export const newsroom = defineMachine({
  machine: newsroomMachine,
  version: '1',
  create: () => undefined,
  retainMs: 3_600_000,
})

/** Publishes in one entry; a number stands for the story with that number. */
export async function publish(
  client: Client,
  key: string,
  ...items: readonly (number | News)[]
): Promise<void> {
  const news = items.map((item): News => (typeof item === 'number' ? { type: 'story', n: item } : item))
  await client.actor(newsroom, key).send({ type: 'PUBLISH', news })
}
