/** How programs of 1.2 share options with a computed `pauseAfterMs`. This file only has to compile. */

import { type ActivityArguments, type ActivityOptions, activity, type RetryOptions } from 'perdure'

interface Job {
  readonly shop: string
  readonly keyMs: number
}

const run = async ({ input }: ActivityArguments<Job>) => input.shop

const retry: RetryOptions<Job> = { pauseAfterMs: ({ keyMs }) => keyMs }
const shared: ActivityOptions<Job> = { retry, queue: ({ shop }) => shop }

function withRetry<Input>(given: RetryOptions<Input>): ActivityOptions<Input> {
  return { retry: given }
}

function readRetry<Input>(options: ActivityOptions<Input>): RetryOptions<Input> | undefined {
  return options.retry
}

export const sharedRetry: RetryOptions<Job> | undefined = shared.retry

export const activities = [
  activity(run, shared),
  activity(run, withRetry(retry)),
  activity(run, { retry: readRetry(shared) }),
  activity(run, { retry, concurrency: 2, limitKey: ({ shop }) => shop }),
  activity(run, { ...shared, retry: { ...retry, attempts: 3 } }),
  activity(run, { retry: { pauseAfterMs: ({ keyMs }) => keyMs } }),
]
