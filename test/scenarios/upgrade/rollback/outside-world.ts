/**
 * Deploys program.ts on each build in turn, and kills it under load. This process is the outside world: it publishes
 * the readings, plays the model, and records each effect with its idempotency key.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { type JetStreamClient, jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import {
  type Answer,
  type ChatRequest,
  callsTools,
  says,
  startModelServer,
} from '#examples/agents/model-server.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { FILTERED } from '#test/support/provider-rules.ts'
import { until } from '#test/support/until.ts'
import { TOO_NEW } from '../command-line.ts'
import type { Reading } from './actors.ts'
import { type Build, type Deploy, operate } from './build.ts'
import type { Report, Setup } from './program.ts'

/** What each process must get done before it is killed. */
const GOALS = { tickets: 80, plain: 4, filtered: 4, readings: 60 }
const METERS = ['a', 'b', 'c']

class OutsideWorld {
  readonly acknowledged = { tickets: 0, plain: 0, filtered: 0 }
  /** For each effect, the key of each request for it. */
  readonly effects = new Map<string, string[]>()
  /** For each effect that a reset has asked for again, the number of its requests until then. */
  readonly rewound = new Map<string, number>()
  resets = 0
  refusals = 0
  /** The number of readings of each meter. */
  readings = 0

  note(report: Report): void {
    if (report.kind === 'acknowledged')
      this.acknowledged[report.lane] = Math.max(this.acknowledged[report.lane], report.count)
    if (report.kind === 'effect') this.effects.set(report.effect, [...this.keysOf(report.effect), report.key])
    if (report.kind !== 'reset') return
    this.resets++
    for (const effect of report.tickets.map(key => `archive ${key}`))
      this.rewound.set(effect, this.keysOf(effect).length)
  }

  keysOf(effect: string): string[] {
    return this.effects.get(effect) ?? []
  }

  count(prefix: string): number {
    return [...this.effects.keys()].filter(effect => effect.startsWith(prefix)).length
  }

  /** The model refunds what the newest message asks for, unless the provider's filter objects. */
  answer({ messages }: ChatRequest): Answer {
    if (JSON.stringify(messages).includes('POISON')) {
      this.refusals++
      return FILTERED
    }
    const { role, content } = messages.at(-1)!
    return role === 'user' ? callsTools(['refund', { order: content!.split(' ').at(-1) }]) : says('Done.')
  }

  /** Publishes each meter's next reading, and repeats an earlier one, which only its id can tell from a new one. */
  async publishReadings(js: JetStreamClient): Promise<void> {
    for (const meter of METERS)
      for (const number of [this.readings, Math.floor(this.readings / 2)])
        await js.publish('readings', JSON.stringify({ meter, number } satisfies Reading))
    this.readings++
  }

  assertEachEffectOnce(): void {
    const underSeveralKeys = [...this.effects].filter(([, keys]) => new Set(keys).size > 1)
    assert.deepEqual(underSeveralKeys, [])
    assert.equal(
      new Set([...this.effects.values()].flat()).size,
      this.effects.size,
      'two effects share a key',
    )
    const { tickets, plain, filtered } = this.acknowledged
    assert.deepEqual(
      ['mail', 'archive', 'refund plain'].map(prefix => this.count(prefix)),
      [tickets, tickets, plain],
    )
    assert.ok(this.effects.has(`refund filtered-${filtered - 1}`), 'the filtered chat does not go on')
    const notRepeated = [...this.rewound].filter(([effect, before]) => this.keysOf(effect).length <= before)
    assert.deepEqual(notRepeated, [])
  }
}

export async function rollBackProgram(path: string, builds: readonly Deploy[]): Promise<void> {
  const world = new OutsideWorld()
  await using server = await startNatsServer()
  await using model = await startModelServer(request => world.answer(request))
  const nats = await connect({ servers: server.url })
  await (await jetstreamManager(nats)).streams.add({ name: 'READINGS', subjects: ['readings'] })

  let log = ''
  function start(build: Build, readings?: Setup['readings']) {
    const { acknowledged } = world
    const setup: Setup = { build, path, servers: server.url, modelUrl: model.url, acknowledged, readings }
    const child = fork(new URL('./program.ts', import.meta.url), [JSON.stringify(setup)], { silent: true })
    // The log has a warning for each refused request, so it is shown only after a failure.
    log = ''
    for (const output of [child.stdout!, child.stderr!]) output.on('data', text => (log += text))
    child.on('message', report => world.note(report as Report))
    return { child, closed: once(child, 'close') }
  }

  for (const build of builds) {
    const hasMetGoals = setGoals(world, build)
    const { child, closed } = start(build)
    try {
      await Promise.race([once(child, 'message'), closed])
      await until(
        async () => {
          await world.publishReadings(jetstream(nats))
          await pause(10)
          return child.exitCode !== null || hasMetGoals() || undefined
        },
        () => log,
      )
      if (child.exitCode === null) await operate(build, path)
    } finally {
      child.kill('SIGKILL')
    }
    assert.deepEqual(await closed, [null, 'SIGKILL'], `the program has failed on ${build.name}:\n${log}`)
    await world.publishReadings(jetstream(nats))
    console.log(`the program is killed on ${build.name}:`, world.acknowledged)
  }
  await nats.close()

  const refused = start(builds[0]!)
  assert.deepEqual(await refused.closed, [1, null])
  assert.match(log, TOO_NEW)
  console.log('the release refuses the directory')

  const last = start(builds.at(-1)!, Object.fromEntries(METERS.map(meter => [meter, world.readings])))
  assert.deepEqual(await last.closed, [0, null], `the program's last process has found a fault:\n${log}`)
  world.assertEachEffectOnce()
  const repeats = [...world.effects.values()].flat().length - world.effects.size
  console.log(
    `nothing lost or doubled: ${METERS.length * world.readings} readings, ${world.effects.size} effects, ` +
      `${repeats} repeats under their keys, ${world.rewound.size} events after resets, ${world.refusals} refused requests`,
  )
}

/** Returns a function that says whether the next process has done enough. */
function setGoals(world: OutsideWorld, { isNew }: Build): () => boolean {
  const measure = () => ({
    ...world.acknowledged,
    readings: world.readings,
    resets: world.resets,
    filteredRefunds: world.count('refund filtered'),
  })
  const goals = { ...GOALS, resets: isNew ? 1 : 0, filteredRefunds: GOALS.filtered }
  const before = measure()
  const names = Object.keys(goals) as (keyof typeof goals)[]
  return () => names.every(name => measure()[name] >= before[name] + goals[name])
}
