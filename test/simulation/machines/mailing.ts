/** A workflow with queued activities: for workers only, for workers or the runtime, and under limits without a queue. */
import type { QueueSettings } from '#actors/contract/queues.ts'
import { activity, defineWorkflow, each } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import type { Receipt } from './job.ts'

export interface MailingContext {
  receipts: Receipt[]
}

/** The most concurrent attempts for each group of activities that share a limit. */
export const MAILING_LIMITS = [
  { srcs: ['post', 'stamp'], concurrency: 3 },
  { srcs: ['sort', 'weigh'], concurrency: 2 },
] as const

/** The key of the activity `fold`, of which one attempt runs at a time. */
export const foldKey = (input: number): number => input % 2

export const MAILING_QUEUES: QueueSettings = {
  post: { elsewhere: true, concurrency: MAILING_LIMITS[0].concurrency, perSecond: 20 },
}

export function mailingActivities(outside: Outside) {
  const retried = {
    retry: { attempts: 1_000, initialMs: 10, maxMs: 1_000, nonRetryable: ['Declined'] },
    attemptMs: 2_000,
  }
  const limited = { ...retried, concurrency: MAILING_LIMITS[1].concurrency, limitKey: 'scales' }
  return {
    post: activity<Receipt, number>(call => outside.charge(call), { ...retried, queue: 'post' }),
    stamp: activity<string, number>(call => outside.print(call), {
      once: true,
      attemptMs: 2_000,
      queue: 'post',
    }),
    sort: activity<Receipt, number>(call => outside.charge(call), { ...limited, queue: 'sort' }),
    weigh: activity<Receipt, number>(call => outside.charge(call), limited),
    fold: activity<Receipt, number>(call => outside.charge(call), {
      ...retried,
      concurrency: 1,
      limitKey: foldKey,
      priority: input => -input,
    }),
  }
}

export function mailingDefinition(outside: Outside, snapshotEvery: number) {
  const activities = mailingActivities(outside)
  return defineWorkflow({
    type: 'mailing',
    version: '1',
    snapshotEvery,
    actors: { ...activities, post: each(activities.post, { concurrency: 2 }) },
    types: { context: {} as MailingContext },
    context: { receipts: [] },
    *run({ post, stamp, sort, weigh, fold, allSettled, race, sleep, context }, patienceMs: number) {
      const [sorted, weighed] = yield* allSettled([
        sort(1),
        weigh(2),
        stamp(3),
        fold(8),
        fold(9),
        fold(10),
        race({ posted: post([4]), late: sleep(patienceMs) }),
      ])
      for (const one of [sorted, weighed, ...(yield* post([5, 6, 7]))])
        if (one.status === 'fulfilled') context.receipts.push(one.value)
      return context.receipts.length
    },
  })
}
