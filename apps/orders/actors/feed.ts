/** Remembers since when a setting has been on, such as the shop's webhook. It exists only if that has ever been so. */
import { defineStore } from 'perdure'

export interface Feed {
  /** In milliseconds since 1970; absent while it is off. */
  readonly since?: number
}

export const releasesFeed = 'releases'

/** By the name of the consumer group that does the work (service/feeds/feeds.ts). */
export const feed = defineStore({
  type: 'feed',
  version: '1',
  create: () => undefined,
  store: {
    context: {} as Feed,
    on: {
      TURN_ON: ({ since }: Feed, { at }: { at: number }): Feed => ({ since: Math.min(since ?? at, at) }),
      TURN_OFF: (): Feed => ({}),
    },
  },
})
