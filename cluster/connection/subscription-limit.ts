/** Recognizes the server's error for a subscription beyond `max_subscriptions`, which has no class of its own. */

export function isSubscriptionLimit(error: Error): boolean {
  return /maximum subscriptions exceeded/i.test(error.message)
}
