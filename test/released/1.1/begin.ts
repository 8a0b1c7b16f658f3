/**
 * The work that 1.1 had begun when it was killed. `<path>.seen.json` gets what the outside world has seen. The
 * backup lacks only the last burst of messages.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import type { Host } from '../hosts.ts'
import {
  adviser,
  booking,
  bot,
  clerk,
  code,
  errand,
  keyIn,
  LINES,
  LONG,
  minibar,
  optionsOf,
  peer,
  world,
} from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const { servers } = host
  const seen: Record<string, string> = {}
  const answer: Record<string, () => void> = {}
  world.call = (name, key) =>
    new Promise(resolve => {
      seen[name] = key
      answer[name] = resolve
    })

  await runBeforeEdit(host)

  // With these limits, a few events overflow into a queue, and a shard reads one message of the log in many commits.
  const options = optionsOf(code.edited, host)
  const runtime = await createRuntime({
    ...options,
    verify: false,
    limits: { ...options.limits, heldCommandsMax: 6, commitCommandsMax: 8 },
  })
  await runtime.actor(code.edited.label, 'reset').reset({ toSeq: 2, reason: 'a test', acceptInferred: true })

  for (const key of ['held', 'halfway', 'suspended', 'crowded']) {
    const one = runtime.actor(booking, key)
    await one.start()
    await delay(500)
    assert.ok((await one.send({ type: 'CONFIRM' }, { id: 'confirm' })).held)
    if (key === 'crowded') {
      await runtime.actor(minibar, key).start(undefined, { until: 'done' })
      continue
    }
    for (const price of [1, 2])
      assert.ok((await one.send({ type: 'extra.add', price }, { id: `extra-${price}` })).held)
    assert.ok((await one.cancel('no show')).held)
  }
  answer['halfway deposit']!()
  await runtime.actor(booking, 'halfway').waitFor('chargingExtra')
  world.hasBug = true
  answer['suspended deposit']!()

  await beginConversations(runtime)

  const peers = [0, 1].map(shard => runtime.actor(peer, keyIn(shard, 'peer')))
  for (const shard of [0, 1]) {
    await peers[shard]!.start(shard)
    await runtime.actor(clerk, keyIn(shard, 'clerk')).start()
  }
  for (const shard of [0, 1]) await runtime.actor(errand, keyIn(shard, 'errand')).start(shard)
  await delay(3000)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
  if (servers) await peers[0]!.send({ type: 'BALL', n: 0 })
  await runtime.backup(`${host.path}.backup`)
  world.onLine = line => {
    if (line === LINES / 2) process.kill(process.pid, 'SIGKILL')
  }
  await Promise.all(peers.map(one => one.send({ type: 'BURST' })))
  // `onLine` kills the process.
  await new Promise(() => {})
}

async function runBeforeEdit(host: Host): Promise<void> {
  const first = await createRuntime(optionsOf(code.before, host))
  for (const [key, texts] of Object.entries({
    proven: ['first', 'second'],
    inferred: [` ${LONG} `, 'second'],
    reset: [` ${LONG} `, 'second'],
  })) {
    await first.actor(code.before.label, key).start()
    for (const text of texts) await first.actor(code.before.label, key).send({ type: 'SET', text })
    await first.actor(code.before.job, key).start()
  }
  await delay(1000)
  await first.stop({ graceMs: 0 })
}

async function beginConversations(runtime: Runtime): Promise<void> {
  await runtime.actor(adviser, 'a').start()
  for (const text of ['hello', 'rude', 'sorry']) {
    await runtime.actor(adviser, 'a').ask({ type: 'SAY', text }, { until: 'idle' })
    await runtime.actor(bot, 'b').ask({ type: 'MESSAGE', message: text }, { until: 'idle' })
  }
  for (const text of ['find', 'thanks']) await runtime.actor(adviser, 'a').send({ type: 'SAY', text })
}
