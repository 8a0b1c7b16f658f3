/**
 * A lock for one user at a time: requests get it in order, and lose it after a minute.
 */
import { defineWorkflow, ref } from 'perdure'
import { runIfMain } from './run.js'

type Locked = { type: 'LOCKED'; lock: string }

export const lock = defineWorkflow({
  type: 'lock',
  version: '1',
  types: {
    events: {} as { type: 'ACQUIRE'; by: string } | { type: 'RELEASE'; by: string },
    context: {} as { holder?: string },
  },
  create: () => undefined,
  *run({ receive, race, sleep, sendTo, continueAsNew, context, key }) {
    const { by } = yield* receive('ACQUIRE')
    context.holder = by
    sendTo(ref<Locked>('worker', by), { type: 'LOCKED', lock: key })
    function* released() {
      while ((yield* receive('RELEASE')).by !== by);
    }
    yield* race({ released: released(), late: sleep(60_000) })
    yield* continueAsNew()
  },
})

export const worker = defineWorkflow({
  type: 'worker',
  version: '1',
  types: { events: {} as Locked, context: {} as { worked?: boolean } },
  *run({ receive, sleep, sendTo, key, context }, name: string) {
    sendTo(ref<{ type: 'ACQUIRE'; by: string }>('lock', name), { type: 'ACQUIRE', by: key })
    yield* receive('LOCKED')
    context.worked = true
    yield* sleep(1_000)
    sendTo(ref<{ type: 'RELEASE'; by: string }>('lock', name), { type: 'RELEASE', by: key })
  },
})

await runIfMain(import.meta.url, { actors: [lock, worker] }, async runtime => {
  const workers = ['a', 'b', 'c'].map(key => runtime.actor(worker, key))
  for (const actor of workers) await actor.start('door')
  const holders = []
  for (const _ of workers) {
    await runtime.advance(500)
    holders.push((await runtime.actor(lock, 'door').getSnapshot())?.context.holder)
    await runtime.advance(500)
  }
  return holders
})
