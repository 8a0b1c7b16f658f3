/**
 * What 1.6 leaves unfinished:
 * - A batch has upgraded a subscription, and has stored a note about one of its timers.
 * - An upgrade has changed the kinds of both delays of a trial.
 * - A page has regenerated an answer under a mode, and an upgrade has then given that conversation its idle timer.
 * - Another conversation runs a tool that must not be repeated, while a correction and a reply by the staff wait.
 * - An invoice waits for its charge, and a local consumer is stuck in one of that invoice's changes.
 *
 * `<path>.seen.json` gets the idempotency key of the charge.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { chatResponse } from '#machines/agent/index.ts'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import {
  firstOptionsOf,
  invoice,
  optionsOf,
  subscription,
  subscriptionV1,
  support,
  supportV1,
  trial,
  trialV1,
  world,
} from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const first = await createRuntime(firstOptionsOf(host))
  await first.actor(subscriptionV1, 'ann').start()
  await first.actor(trialV1, 'bob').start()
  await askAndRegenerate(first)
  await first.stop()

  const runtime = await createRuntime(optionsOf(host))
  await (await runtime.batch('repair', subscription, { version: '1' }, { upgrade: true })).output()
  await runtime.actor(trial, 'bob').upgrade()
  await runtime.actor(support, 'idle').upgrade()
  await beginRefund(runtime)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(await beginInvoice(runtime)))
}

async function askAndRegenerate(runtime: Runtime): Promise<void> {
  const chat = runtime.actor(supportV1, 'idle')
  const messages = [{ id: 'hello', role: 'user', parts: [{ type: 'text', text: 'Hello' }] }]
  for (const trigger of ['submit-message', 'regenerate-message']) {
    const request = new Request('http://127.0.0.1/chat', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ id: 'idle', trigger, messages }),
    })
    const response = await chatResponse(chat, request, { mode: 'queue', privateTools: [] })
    assert.equal(response.status, 200, await response.text())
  }
}

async function beginRefund(runtime: Runtime): Promise<void> {
  let refunds = 0
  world.refund = () => new Promise(() => refunds++)
  const chat = runtime.actor(support, 'busy')
  await chat.send({ type: 'MESSAGE', message: 'Refund it' })
  await untilEqual(() => refunds, 1)
  await chat.send({ type: 'MESSAGE', mode: 'steer', message: 'I mean o-2' })
  await chat.send({
    type: 'MESSAGE',
    mode: 'append',
    message: { id: 'reply', role: 'assistant', parts: [{ type: 'text', text: 'The staff will check.' }] },
  })
}

async function beginInvoice(runtime: Runtime): Promise<string[]> {
  const keys: string[] = []
  let changes = 0
  world.charge = key => new Promise(() => keys.push(key))
  const table = await runtime.consumerGroup('table', invoice, { events: ['$changed'] })
  table.consume(() => new Promise(() => changes++), { local: true })
  await runtime.actor(invoice, 'i-1').start(900)
  await untilEqual(() => [keys.length, changes], [1, 1])
  return keys
}
