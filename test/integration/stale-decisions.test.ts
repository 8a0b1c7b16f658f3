/** Each verb that takes `seen` refuses an outdated one, over the control socket and in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { membersOf, seenList } from '#actors/contract/decide-each.ts'
import { seenOf } from '#actors/model/seen.ts'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import { connect, defineWorkflow } from '#runtime/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

const CHANGED = { code: 'NotHandled', details: { hasChanged: true } }
const reason = 'by an operator'

const tally = defineWorkflow({
  type: 'tally',
  types: { events: {} as { type: 'ADD' } },
  *run({ receive }, count: number) {
    for (let left = count; left > 0; left--) yield* receive('ADD')
  },
})

for (const isCluster of [false, true])
  test(`a decision on an outdated state is refused${isCluster ? ', in a cluster' : ''}`, async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const servers = isCluster ? (await serverFor(t)).url : undefined
    const limits = { ...memberLimits, leaveMsMax: 100 }
    const cluster = servers === undefined ? undefined : { servers, shards: 3 }
    await using runtime = await startRuntime({
      actors: [tally],
      path,
      cluster,
      limits,
      logger: listeningLogger(),
    })
    await using client = await connect({
      actors: [tally],
      ...(servers === undefined ? { path } : { servers }),
    })
    const { api } = client as unknown as BaseClient
    const look = async (address: string) => ({ address, seen: seenOf((await api.get({ address }))!) })
    const event = { type: 'ADD' } as const

    const decisions: Record<string, (target: { address: string; seen: string }) => Promise<unknown>> = {
      send: target => api.send({ ...target, event, id: 'once' }),
      ask: target => api.ask({ ...target, event, id: 'once' }),
      cancel: target => api.cancel({ ...target, reason, id: 'once' }),
      terminate: target => api.terminate({ ...target, reason, id: 'once' }),
      release: target => api.release({ ...target, commandId: 'once' }),
      retry: target => api.retry({ ...target, commandId: 'once' }),
      reset: target => api.reset({ ...target, toSeq: 1, reason, id: 'once' }),
      fork: target => api.fork({ ...target, key: 'copy', id: 'once' }),
      upgrade: target => api.upgrade({ ...target, id: 'once' }),
      erase: target => api.erase(target),
    }
    for (const [verb, decide] of Object.entries(decisions))
      await t.test(verb, async () => {
        const handle = runtime.actor(tally, verb)
        await handle.start(10)
        const outdated = await look(handle.id)
        await handle.send(event)
        const present = await look(handle.id)
        await assert.rejects(decide(outdated), CHANGED)
        assert.deepEqual(await look(handle.id), present)
        await decide(present)
        // The response is lost, and the request is sent again.
        await decide(present)
      })

    await t.test('a batch retries no dead letter that is newer than its list', async () => {
      const address = 'tally/missing'
      // A workflow that ends leaves its unread events as dead letters.
      const leaveLetter = async (count: number) => {
        await api.start({ address: `${address}-${count}`, input: 1 })
        await api.send({ address: `${address}-${count}`, event: { type: 'NOTE' } })
        await api.send({ address: `${address}-${count}`, event })
        await untilEqual(async () => (await api.deadLetters({})).length, count)
      }
      await leaveLetter(1)
      await leaveLetter(2)
      const { id: problem } = (await api.problems({})).problems[0]!
      const [first, second] = await membersOf(problem, api.problemMembers)
      // The second actor is listed with an older letter than the one that it has now.
      const seen = seenList([first!, { ...second!, seen: '0' }])
      const input = { query: { type: 'tally', problem }, order: { retry: true }, seen }
      const { snapshot } = await api.start({ address: 'perdure:batch/b', input, until: 'done' })
      assert.deepEqual([Object(snapshot.output).matched, Object(snapshot.output).skipped], [2, 1])
    })
  })
