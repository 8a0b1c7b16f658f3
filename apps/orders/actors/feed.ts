/**
 * A small actor that remembers since when something has been on, such as the shop's webhook. It exists only if that
 * thing has ever been on. The service also uses it to store other single times, such as that of the earliest erased
 * order.
 */
import { defineStore } from 'perdure'

export interface Feed {
  /** In milliseconds since 1970; absent while it is off. */
  readonly since?: number
}

/** The key of the actor that remembers since when the setting GATEWAY_RELEASE has been on. */
export const releasesFeed = 'releases'

/** The key of a setting's actor is the name of the consumer group that does its work (../service/feeds/feeds.ts). */
export const feed = defineStore({
  type: 'feed',
  version: '1',
  create: () => undefined,
  store: {
    context: {} as Feed,
    on: {
      // The earliest time wins, so a repeated TURN_ON, as at each start of the service, changes nothing.
      TURN_ON: ({ since }: Feed, { at }: { at: number }): Feed => ({ since: Math.min(since ?? at, at) }),
      TURN_OFF: (): Feed => ({}),
    },
  },
})
