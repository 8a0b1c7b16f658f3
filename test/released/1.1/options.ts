/** How programs of 1.1 share options by their exported types. This file only has to compile. */

import {
  type ActivityArguments,
  type ActivityOptions,
  activity,
  type RetryOptions,
  type StepOptions,
} from 'perdure'

interface Job {
  readonly shop: string
  readonly rank: number
}

const run = async ({ input }: ActivityArguments<Job>) => input.shop

const retry: RetryOptions = { pauseAfterMs: '23h' }
const shared: ActivityOptions = { retry, attemptMs: '30s' }
const forSteps: StepOptions = { retry: shared.retry }
const perShop: ActivityOptions<Job> = { retry, concurrency: 2, limitKey: ({ shop }) => shop }

function limitBy<Input>(options: ActivityOptions<Input>): ActivityOptions<Input> {
  return { ...options, retry, concurrency: 2 }
}

export const sharedRetry: RetryOptions | undefined = shared.retry

export const activities = [
  activity(run, shared),
  activity(run, perShop),
  activity(run, limitBy<Job>({ limitKey: ({ shop }) => shop })),
  activity(run, { retry, concurrency: 2, limitKey: ({ shop }) => shop }),
  activity(run, { retry, queue: ({ shop }) => shop }),
  activity(run, { retry, queue: 'jobs', priority: ({ rank }) => rank }),
  activity(run, { retry: forSteps.retry, queue: ({ shop }) => shop }),
  activity(run, { ...shared, concurrency: 2, limitKey: ({ shop }) => shop }),
  activity(run, { ...shared, queue: ({ shop }) => shop, priority: ({ rank }) => rank }),
]
