/** An operator settles paused calls with the commands that Perdure prints, embedded and in a cluster. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { defineWorkflow, step } from '#runtime/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { pausedPayout, payout } from '#test/support/paused-payouts.ts'
import { memberLimits, NEVER_MS } from '#test/support/timeouts.ts'
import { until, untilEqual } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

/** The arguments that a shell makes of the printed command. */
function argumentsIn(text: string, outcome: string): string[] {
  const line = /perdure ((?:problems )?settle .*)/.exec(text)?.[1] ?? assert.fail(text)
  const words = line.replace('OUTCOME', outcome).replace('REASON', 'checked')
  return execFileSync('sh', ['-c', `printf '%s\\n' ${words}`], { encoding: 'utf8' })
    .trimEnd()
    .split('\n')
}

for (const isCluster of [false, true])
  test(`paused calls are settled one by one and as a problem${isCluster ? ', in a cluster' : ''}`, async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const cluster = isCluster ? { servers: (await serverFor(t)).url, shards: 3 } : undefined
    const logger = listeningLogger()
    const limits = { ...memberLimits, leaveMsMax: 100 }
    await using runtime = await startRuntime({
      actors: [payout],
      path,
      cluster,
      logger,
      limits,
      metrics: true,
    })
    const name = "-pay Ann's $5"
    const [first, ...others] = await Promise.all([...'abcde'].map(key => pausedPayout(runtime, key, name)))
    assert.match(await runtime.metrics(), /perdure_stuck_calls{type="payout",kind="paused"} 5/)
    assert.equal(logger.logged.filter(line => line.startsWith('a call is paused')).length, 1)

    const printed = []
    for (const verb of ['why', 'get', 'retry'])
      printed.push(argumentsIn((await perdure(path, verb, 'payout/a')).stdout, 'done'))
    assert.deepEqual(printed.slice(1), [printed[0], printed[0]])
    const settled = await perdure(path, ...printed[0]!.toSpliced(1, 0, '--result', '{"receipt":"r-1"}'))
    assert.equal(settled.code, 0, settled.stderr)
    assert.equal(await first!.output(), 'r-1')

    const { id } = JSON.parse((await perdure(path, 'problems', '--json')).stdout)
    assert.match((await perdure(path, 'problems', 'retry', id)).stderr, /perdure problems settle paused-/)
    const { stdout } = await perdure(path, 'problems', 'show', id)
    const refused = await perdure(path, ...argumentsIn(stdout, 'done'))
    assert.deepEqual([refused.code, refused.stdout], [1, '0 settled, 4 left\n'])
    assert.match(refused.stderr, /throws on that outcome/)
    const later = await pausedPayout(runtime, 'later', name)
    const unconfirmed = await perdure(path, 'problems', 'settle', id, 'failed', 'checked')
    assert.match(unconfirmed.stderr, /has 5 calls now, and nothing was done.*--seen \w+-\w+/)
    assert.equal((await perdure(path, ...argumentsIn(stdout, 'failed'))).stdout, '4 settled, 0 left\n')
    for (const actor of others) await assert.rejects(actor.output(), /checked/)

    // Two operators have the same commands, and the call is paused again under the first one's key.
    const ofCall = argumentsIn((await perdure(path, 'why', later.id)).stdout, 'newKey')
    const ofProblem = argumentsIn((await perdure(path, 'problems', 'show', id)).stdout, 'newKey')
    assert.equal((await perdure(path, ...ofCall)).code, 0)
    await until(async () => (await later.pending()).find(call => call.state === 'paused'))
    for (const again of [ofCall, ofProblem])
      assert.match((await perdure(path, ...again)).stderr, /has changed since/)
    const all = await perdure(path, 'problems', 'settle', id, 'failed', 'checked', '--all')
    assert.equal(all.stdout, '1 settled, 0 left\n')
  })

test("a further failed attempt refuses a new key for a problem's calls, but no other outcome", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const transfer = ({ idempotencyKey: _ }: { idempotencyKey: string }) => {
    throw new Error('the bank timed out')
  }
  const retrying = defineWorkflow({
    type: 'retrying',
    *run() {
      yield* step('transfer', transfer, { retry: { initialMs: NEVER_MS, maxMs: NEVER_MS } })
    },
  })
  await using runtime = await startRuntime({ actors: [retrying], path, logger: listeningLogger() })
  const actor = runtime.actor(retrying, 'a')
  const nextAttempt = async () => (await actor.pending())[0]?.attempt
  await actor.start(undefined)
  await untilEqual(nextAttempt, 2)
  const { id } = (await runtime.problems())[0]!
  const settle = (...words: string[]) => perdure(path, 'problems', 'settle', id, ...words)
  const seenFlag = async () => /(--seen) ([\w-]+)/.exec((await settle('newKey', 'checked')).stderr)!.slice(1)

  assert.equal((await settle('newKey', 'checked', ...(await seenFlag()))).stdout, '1 settled, 0 left\n')
  await until(async () => (await actor.pending()).find(({ state }) => state === 'waiting'))
  const [earlier, attempt] = [await seenFlag(), await nextAttempt()]
  await actor.retry()
  await untilEqual(nextAttempt, attempt! + 1)
  assert.match((await settle('newKey', 'checked', ...earlier)).stderr, /has changed since/)
  assert.equal((await settle('failed', 'checked', ...earlier)).stdout, '1 settled, 0 left\n')
})

test('a batch acts only on the actors of its preview', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await startRuntime({ actors: [payout], path, logger: listeningLogger() })
  const [first] = await Promise.all([...'abc'].map(key => pausedPayout(runtime, key)))
  const batch = (...flags: string[]) => perdure(path, 'batch', 'terminate', 'payout', 'by mistake', ...flags)
  const preview = async () => /add (--seen) (\S+)/.exec((await batch('--preview')).stdout)!.slice(1)

  const outdated = await preview()
  await first!.terminate('by a colleague')
  assert.match((await batch(...outdated)).stderr, /has changed since, so nothing was done/)

  const confirmed = [...(await preview()), '--id', 'once']
  const later = await pausedPayout(runtime, 'later')
  for (const _ of ['starts', 'follows'])
    assert.equal((await batch(...confirmed)).stdout, '2 matched, 2 applied, 0 failed\n')
  const other = await perdure(path, 'batch', 'cancel', 'payout', 'under a used id', ...confirmed)
  assert.deepEqual([other.code === 0, other.stdout], [false, ''])
  assert.equal((await later.getSnapshot())?.status, 'active')
})
