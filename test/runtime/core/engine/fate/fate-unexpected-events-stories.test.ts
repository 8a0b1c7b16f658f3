/**
 * Plain machines without options get their requests in calm times, and during an outage, a backlog, a bug or a deploy.
 * Each actor ends as it does in XState without trouble, or an error or a dead letter names an event that was meant.
 * An alarm is needless if its actor has ended rightly all the same.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, enqueueActions } from 'xstate'
import { activity, defineMachine, ref } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '#test/simulation/random.ts'
import { runs } from '#test/support/effort.ts'
import { assertReplays, deadLetters, listeningLogger } from '#test/support/engine-fixture.ts'
import {
  drawStory,
  endingOf,
  REQUESTS_MAX,
  type Story,
  type StoryEvent,
  storyMachines,
} from '#test/support/troubled-stories.ts'

const TROUBLES = ['calm', 'outage', 'backlog', 'bug', 'deploy'] as const
const STORIES = 30

type Trouble = (typeof TROUBLES)[number]
type Route = 'client' | 'stream' | 'actor'

const relay = defineMachine({
  version: '1',
  create: () => undefined,
  machine: createMachine({
    id: 'relay',
    on: {
      PASS: {
        actions: enqueueActions(({ enqueue, event: request }) => {
          const { to, key, event } = Object(request)
          enqueue.sendTo(ref(to, key), event)
        }),
      },
    },
  }),
})

/** Returns for each story whether it has ended rightly, and the events that an error or a dead letter names. */
async function tell(seed: number, trouble: Trouble) {
  const random = new Random(seed, 'stories')
  const stories: (Story & { route: Route })[] = []
  const routes: Route[] = trouble === 'backlog' ? ['stream', 'actor'] : ['client', 'stream', 'actor']
  for (let n = 0; n < STORIES; n++)
    stories.push({ ...(await drawStory(random, `k${n}`)), route: random.pick(routes) })
  const from = random.between(0, 2)
  const until = from + random.between(1, 4)
  let minute = 0
  const isIn = (kind: Trouble) => trouble === kind && minute >= from && minute < until

  const payments = new Map<string, [key: string, cents: unknown]>()
  const pay = activity(async ({ input, idempotencyKey, actor }) => {
    // A deploy finds the calls unfinished, and the events that wait for them.
    if (isIn('outage') || isIn('deploy')) throw new Error('the gateway is down')
    payments.set(idempotencyKey, [actor.key, input])
  })
  const definitions = (hasBug: boolean) => [
    relay,
    ...storyMachines(pay, hasBug).map(machine => defineMachine({ machine, version: '1' })),
  ]
  await using rt = new VirtualTimeRuntime({
    actors: definitions(false),
    logger: listeningLogger(),
    inputs: ['stream'],
  })
  const named = new Map(stories.map(({ key }) => [key, new Set<number>()]))
  const backlog: (() => unknown)[] = []
  const publish = (command: object) => {
    const delivery = { command, bytes: 1, storedAt: rt.clock.now(), wantsNoReply: true }
    const offer = () => rt.engine.shard.inbox.offer({ ...delivery, respond() {} } as never)
    if (isIn('backlog')) backlog.push(offer)
    else offer()
  }
  const send = async ({ type, key, route }: (typeof stories)[number], event: StoryEvent) => {
    const message = { kind: 'message', commandId: `${key}-${event.n}` }
    if (route === 'stream') publish({ ...message, target: `${type}/${key}`, event })
    else if (route === 'actor')
      publish({ ...message, target: `relay/${key}`, event: { type: 'PASS', to: type, key, event } })
    else
      await rt.engine.api.send({ address: `${type}/${key}`, event }).catch(() => named.get(key)!.add(event.n))
  }
  const catchUp = async () => {
    await rt.advance(0)
    rt.engine.shard.host.catchUp.report('stream', 'read', rt.clock.now())
    await rt.advance(0)
  }
  const sendAll = async (isDue: (event: StoryEvent) => boolean) => {
    const due = stories.flatMap(story =>
      (story.requests[minute - 1] ?? []).filter(isDue).map(one => send(story, one)),
    )
    await Promise.all(due)
    await rt.advance('30s')
  }

  for (const { type, key } of stories) publish({ kind: 'start', commandId: key, target: `${type}/${key}` })
  for (; minute <= Math.max(until, REQUESTS_MAX); minute++) {
    if (trouble === 'bug' && (minute === from || minute === until))
      await rt.deploy({ actors: definitions(minute === from) })
    if (trouble === 'backlog' && minute === until) await rt.crash()
    if (!isIn('backlog')) for (const offer of backlog.splice(0)) offer()
    await catchUp()
    await sendAll(({ role }) => role !== 'impatient')
    if (isIn('deploy')) await rt.deploy({ actors: definitions(false) }).then(catchUp)
    await sendAll(({ role }) => role === 'impatient' && trouble !== 'calm' && isIn(trouble))
  }
  await rt.advance('2h')

  assertReplays(rt)
  for (const { command } of deadLetters(rt))
    named.get(command.target.split('/')[1]!)!.add(Object(command).event.n)
  const outcomes = stories.map(async story => {
    const { type, key, requests } = story
    const paid = [...payments.values()].flatMap(([payer, cents]) => (payer === key ? [cents] : []))
    const ending = endingOf((await rt.engine.api.get({ address: `${type}/${key}` })) as never, paid)
    return { story, ending, alarms: requests.flat().filter(({ n }) => named.get(key)!.has(n)) }
  })
  return Promise.all(outcomes)
}

for (const trouble of TROUBLES)
  test(`${trouble}: each story ends as without trouble, or an alarm names its event`, async t => {
    const counts = { stories: 0, wrongWithAlarm: 0, needlessForRepetition: 0, needlessForRequest: 0 }
    for (let seed = 1; seed <= runs(100); seed++)
      for (const { story, ending, alarms } of await tell(seed, trouble)) {
        const isMeantNamed = alarms.some(({ role }) => role === 'meant')
        const what = `seed ${seed}: ${JSON.stringify(story)} has ended as ${ending}`
        if (trouble === 'calm') assert.ok(ending === story.ending && !isMeantNamed, what)
        // Refusing every early event would pass the other checks. These two machines leave no doubt about any event.
        const mustHeal =
          ['invoice', 'meter'].includes(story.type) && (trouble !== 'bug' || story.route === 'actor')
        if (mustHeal) assert.equal(ending, story.ending, what)
        counts.stories++
        if (ending !== story.ending) {
          assert.ok(isMeantNamed, what)
          counts.wrongWithAlarm++
        } else if (alarms.length > 0) counts[isMeantNamed ? 'needlessForRequest' : 'needlessForRepetition']++
      }
    t.diagnostic(JSON.stringify(counts))
  })
