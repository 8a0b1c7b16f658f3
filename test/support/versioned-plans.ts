/** Workflows in two versions: a plan that `migrate` would charge again, and a trial without `migrate`. */
import { type ActivityArguments, activity, defineWorkflow, type Runtime } from '#runtime/index.ts'

export const charged: string[] = []

const charge = activity(async ({ input }: ActivityArguments<string>) => void charged.push(input))
const shared = { actors: { charge }, types: { events: {} as { type: 'MONTH_ENDS' } } }

const planV1 = defineWorkflow({
  ...shared,
  type: 'plan',
  version: '1',
  *run({ charge, receive, continueAsNew, key }, month: number) {
    yield* charge(`${key} ${month} v1`)
    yield* receive('MONTH_ENDS')
    yield* continueAsNew(month + 1)
  },
})

export const plan = defineWorkflow({
  ...shared,
  type: 'plan',
  version: '2',
  previous: [planV1],
  upgradeAt: 'continueAsNew',
  migrate: old => old.input,
  *run({ charge, receive, continueAsNew, key }, month: number) {
    yield* charge(`${key} ${month} v2`)
    yield* receive('MONTH_ENDS')
    yield* continueAsNew(month + 1)
  },
})

const trialV1 = defineWorkflow({
  ...shared,
  type: 'trial',
  version: '1',
  *run({ charge, receive, key }) {
    yield* charge(key)
    yield* receive('MONTH_ENDS')
  },
})

export const trial = defineWorkflow({
  ...shared,
  type: 'trial',
  version: '2',
  previous: [trialV1],
  *run({ charge, receive, key }) {
    yield* charge(key.toLowerCase())
    yield* receive('MONTH_ENDS')
    return 'ended by v2'
  },
})

/** A function, so that `verify --actors` does not take them for current definitions. */
export function firstVersions() {
  return [planV1, trialV1]
}

/** The plans `ann` and `bob`, and the trials `cleo` and `Dan`, of which only the first replays under version 2. */
export async function startOnFirstVersions(runtime: Runtime): Promise<void> {
  const until = '#MONTH_ENDS'
  for (const key of ['ann', 'bob']) await runtime.actor(planV1, key).start(1, { until })
  for (const key of ['cleo', 'Dan']) await runtime.actor(trialV1, key).start(undefined, { until })
}
