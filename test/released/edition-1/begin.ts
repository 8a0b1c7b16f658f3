/**
 * What 1.7 has left unfinished by edition 1, in an embedded runtime with default options. Each actor of actors.ts is in
 * the situation that its name says. The built-in actors also ran by edition 1: a schedule waits for the end of its
 * report, a consumer group has given up an event, and a chat has moved its older messages into a page.
 *
 * `<path>.seen.json` gets the time of the kill, the idempotency keys of the calls, and a random value.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import * as program from './actors.ts'

const { world } = program

export async function begin({ path }: Host): Promise<void> {
  world.isBeforeUpgrade = true
  const runtime = await createRuntime({ actors: program.actors, path })
  for (const definition of program.actors.filter(
    ({ type }) => !['ticket', 'report', 'support'].includes(type),
  ))
    await runtime.actor(definition as typeof program.inCall, 'a').start(undefined, { id: 'start' })
  await runtime.actor(program.watching, 'a').send({ type: 'GO' })
  const sum = runtime.actor(program.sum, 'a')
  await sum.send({ type: 'ADD', item: { cents: 5 } }, { id: 'good' })
  await assert.rejects(sum.send({ type: 'ADD' }, { id: 'bad' }))
  await beginChat(runtime)
  await beginSchedule(runtime)
  await giveUpEvent(runtime)

  await untilEqual(() => [Object.keys(world.keys).length, world.attemptsOfPromise], [9, 3])
  await untilEqual(async () => (await program.listDeadLetters(runtime)).length, 3)
  const { context } = (await runtime.actor(program.waiting, 'a').getSnapshot())!
  writeFileSync(`${path}.seen.json`, JSON.stringify({ killedAt: new Date(), keys: world.keys, ...context }))
}

async function beginChat(runtime: Runtime): Promise<void> {
  const chat = runtime.actor(program.support, 'a')
  for (let n = 1; n <= 8; n++)
    await chat.ask({ type: 'MESSAGE', message: `Letter ${n}: ${'x'.repeat(10_000)}` }, { until: 'idle' })
  await chat.send({ type: 'MESSAGE', message: 'Refund it' })
}

async function beginSchedule(runtime: Runtime): Promise<void> {
  const schedule = await runtime.schedule('yearly', {
    cron: '@yearly',
    start: program.report,
    input: {},
    missed: 'all',
    overlap: 'queue',
  })
  await schedule.backfill(new Date('2025-01-01'), new Date('2026-01-01'))
  await untilEqual(() => runtime.count(program.report), 1)
}

async function giveUpEvent(runtime: Runtime): Promise<void> {
  const group = await runtime.consumerGroup('mailer', program.ticket)
  const consumer = group.consume(() => Promise.reject(new Error('no such address')), {
    retry: { attempts: 1 },
  })
  await runtime.actor(program.ticket, 'a').start()
  await untilEqual(async () => (await group.status()).deadLettered, 1)
  await consumer.stop()
}
