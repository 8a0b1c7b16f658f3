/** The sentence on why an actor waits, for each way of waiting, embedded and in a cluster. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { jsonSchema, tool } from 'ai'
import { assign, createMachine } from 'xstate'
import type { WhyView } from '#actors/contract/waits.ts'
import { callsTools, modelAt, startModelServer } from '#examples/agents/model-server.ts'
import { chatResponse, defineAgent } from '#machines/agent/index.ts'
import {
  type AnyDefinition,
  activity,
  calls,
  createRuntime,
  defineMachine,
  defineWorkflow,
  each,
  type Permission,
  type Runtime,
  type RuntimeOptions,
  starts,
} from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const DAY_MS = 86_400_000
const patient = { attemptMs: DAY_MS, overallMs: 9 * DAY_MS, retry: { initialMs: DAY_MS, maxMs: DAY_MS } }

/** A workflow that passes its input to one step. */
function oneStep(type: string, name: string, step: unknown): AnyDefinition {
  return defineWorkflow({
    type,
    version: '1',
    actors: { [name]: step } as Record<'step', typeof notify>,
    *run(steps, input: unknown) {
      yield* Object(steps)[name](input)
    },
  })
}

const notify = activity(
  async ({ input, elsewhere }) => (input === 'fine' ? elsewhere() : Promise.reject(new Error('busy'))),
  patient,
)
const parcel = oneStep('parcel', 'notify', notify)
const order = oneStep('order', 'parcel', parcel)
const review = defineWorkflow({
  type: 'review',
  types: { events: {} as { type: 'APPROVE' } },
  version: '1',
  *run({ receive }) {
    yield* receive('APPROVE', { timeoutMs: DAY_MS })
  },
})
const offer = defineWorkflow({
  type: 'offer',
  types: { events: {} as { type: 'ACCEPT' } },
  *run({ receive }) {
    yield* receive('ACCEPT', { timeoutMs: 1 })
  },
})

const nap = (version: string) =>
  defineWorkflow({
    type: 'nap',
    version,
    *run({ sleep }) {
      yield* sleep(DAY_MS)
    },
  })
const pack = activity(async () => {}, { ...patient, queue: input => Object(input).tenant })
const jam = assign(() => assert.fail('jammed'))
const actors = [
  offer,
  order,
  review,
  defineMachine({
    type: 'door',
    machine: createMachine({
      id: 'door',
      initial: 'shut',
      on: { KICK: { actions: jam } },
      states: {
        shut: { on: { OPEN: 'open', FORCE: { actions: jam } } },
        open: { on: { SHUT: 'shut' }, after: { [DAY_MS]: 'shut' } },
      },
    }),
    version: '1',
  }),
  oneStep('pallet', 'parcels', each(parcel as never, { concurrency: 50 })),
  oneStep('cart', 'buy', starts(order as never)),
  oneStep('question', 'check', calls('review', { timeoutMs: DAY_MS })),
  oneStep('peer', 'other', calls('peer', { timeoutMs: DAY_MS })),
  oneStep(
    'print',
    'label',
    activity(async () => {}, { ...patient, queue: 'printer' }),
  ),
  oneStep('routed', 'pack', pack),
  oneStep(
    'sync',
    'push',
    activity(({ elsewhere }) => elsewhere(), {
      ...patient,
      concurrency: 1,
      limitKey: input => Object(input).tenant,
    }),
  ),
]

interface Host {
  /** Stops what runs, and starts on the same data. */
  start(actors: readonly AnyDefinition[], options: Partial<RuntimeOptions>): Promise<Runtime>
  /** How the command line reaches it. */
  readonly flags: readonly string[]
  readonly servers?: string
}

async function embedded(t: TestContext): Promise<Host> {
  const path = await mkdtemp(join(tmpdir(), 'perdure-why-'))
  let runtime: Runtime | undefined
  t.after(async () => {
    await runtime?.stop()
    await rm(path, { recursive: true, force: true })
  })
  return {
    flags: ['--path', path],
    async start(actors, options) {
      await runtime?.stop()
      runtime = await createRuntime({
        authorize: () => true,
        ...options,
        actors,
        path,
        limits: { ...testLimits, ...options.limits },
        logger: { warn() {}, error() {} },
      })
      return runtime
    },
  }
}

async function cluster(t: TestContext): Promise<Host> {
  const deploy = await deployments(t, { leaveMsMax: 100 })
  let members: Runtime[] = []
  return {
    flags: ['--nats', deploy.url],
    servers: deploy.url,
    async start(actors, options) {
      await Promise.all(members.map(member => member.stop()))
      const started = await Promise.all([deploy('a', actors, { options }), deploy('b', actors, { options })])
      members = started
      await owningAll(...started)
      return started[0]
    },
  }
}

for (const open of [embedded, cluster])
  test(`why an actor waits: ${open.name}`, async t => {
    await using server = await startModelServer(() => callsTools(['refund', {}]))
    const refund = tool({
      inputSchema: jsonSchema({ type: 'object' }),
      needsApproval: true,
      execute: async () => 'ok',
    })
    const clerk = defineAgent({ type: 'clerk', version: '1', model: modelAt(server.url), tools: { refund } })
    let may = (_: Permission) => true
    const options: Partial<RuntimeOptions> = {
      queues: 'elsewhere',
      authorize: (_, asked) => may(asked) && 'ann',
    }
    const host = await open(t)
    let runtime = await host.start([...actors, clerk, nap('1')], options)
    const request = (route: string, body?: object) => {
      const init = body && {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }
      return runtime.fetch(new Request(`http://localhost${route}`, init))
    }
    const http = async (route: string, body?: object) => {
      const reply = Object(await (await request(route, body)).json())
      assert.ok(reply.ok, JSON.stringify(reply))
      return reply
    }
    const start = (id: string, input?: unknown) => http(`/actors/${id}/start`, { input })
    const timeless = (text: string) =>
      text.replace(/\d{4}-\d\d-\d\d [\d:]{8}Z/g, 'TIME').replace(/for \d+ (s|min)/g, 'for a while')
    const says = (id: string, sentence: string) => {
      let why: WhyView
      const look = async () => {
        why = (await http(`/actors/${id}/why`)).why
        return timeless(why.sentence) === sentence ? why : undefined
      }
      return until(look, () => `${why?.sentence}\ninstead of:\n${sentence}`)
    }
    const cli = async (...args: string[]) =>
      timeless((await perdure(undefined, ...args, ...host.flags)).stdout)
    const FAILS = 'notify has failed once with Error: busy, and is tried again at TIME'

    await t.test('an event, a timer, an approval', async () => {
      await Promise.all([start('review/r'), start('door/d'), start('nap/n')])
      const why = await says('review/r', 'waits for APPROVE until TIME')
      assert.equal(why.until, (await http('/actors/review/r')).actor.timers[0].dueAt)
      await says('door/d', 'waits for OPEN or FORCE')
      await says('nap/n', 'sleeps until TIME')
      await http('/actors/clerk/c/send', { event: { type: 'MESSAGE', message: 'my money' }, start: {} })
      await says('clerk/c', 'waits for the approval of refund')
    })

    await t.test(
      'a retry in a child, also of a linked actor, and among more children than are read',
      async () => {
        await start('cart/c', { key: 'o' })
        await says('order/o', `parcel › ${FAILS}`)
        assert.equal((await says('cart/c', `order/o › parcel › ${FAILS}`)).actor, 'order/o/parcel')
        await start('pallet/p', [...Array(14).fill('fine'), 'failing'])
        await says('pallet/p', `parcels › ${FAILS}`)
        const addresses = ['pallet/p', ...Array.from({ length: 99 }, (_, at) => `pallet/p/absent-${at}`)]
        const { actors } = await http('/actors/why', { addresses })
        assert.deepEqual(
          actors.map(({ kind, isPartial }: WhyView) => [kind, isPartial]),
          [['retry', true]],
        )
        for (const wrong of [[...addresses, 'order/o'], ['order'], ['order/%'], [1], 'order/o'])
          assert.equal((await request('/actors/why', { addresses: wrong })).status, 400)
        assert.equal((await request('/actors/order/absent/why')).status, 404)
      },
    )

    await t.test('an ask, and a cycle of asks', async () => {
      const to = (key: string) => ({ key, event: { type: 'PING' } })
      await start('question/q', to('r'))
      await says('question/q', 'review/r waits for APPROVE until TIME')
      await start('peer/a', { ...to('b'), start: to('a') })
      await says('peer/a', 'peer/b › other waits for peer/a, so they wait for each other')
    })

    await t.test('a token, and a limit with the others of its key', async () => {
      await start('sync/first', { tenant: 'acme' })
      await says('sync/first', 'push waits to be completed by its token until TIME')
      for (const [at, tenant] of ['acme', 'zeta', 'zeta', 'acme', 'acme', 'acme', 'acme'].entries()) {
        const { snapshot } = await start(`sync/s${at}`, { tenant })
        // Attempts of different shards are in the order of their times.
        await until(() => Date.now() > snapshot.at || undefined)
      }
      await says('sync/s0', "push waits under a limit (1 at once), as the next of the key 'acme'")
      await says('sync/s5', "push waits under a limit (1 at once), behind 3 others of the key 'acme'")
    })

    await t.test('a queue without a worker is a problem until one comes', async () => {
      for (const key of ['a', 'b']) await start(`print/${key}`)
      await says('print/b', "label waits in the queue 'printer', which has had no worker for a while")
      const found = /'printer' has had no worker for a while: print › label has 2 waiting attempts/
      assert.match(timeless(JSON.stringify(await http('/doctor'))), found)
      const findings = await cli('doctor')
      assert.match(findings, found)
      // Both are in children.
      const { actors: retrying } = await until(() => http('/actors?retrying=true&withChildren=true'))
      assert.deepEqual(
        retrying.map(({ id }: WhyView) => id),
        ['order/o', 'pallet/p'],
      )
      assert.match(findings, /retrying activities +2 /)
      assert.match(JSON.stringify(await http('/doctor')), /"retrying activities"[^}]*"found":"2 /)
      if (open === embedded) assert.match(await cli('problems'), found)
      assert.equal((await http('/problems?type=order')).queues, undefined)
      const { actor }: { actor: string } = await until(
        async () => (await http('/queues/printer/poll', {})).tasks[0],
      )
      await says(actor, 'label is running on a worker')
      await says(
        actor === 'print/a' ? 'print/b' : 'print/a',
        "label waits in the queue 'printer', as the next",
      )
      assert.equal((await http('/problems')).queues, undefined)
    })

    await t.test('a dead letter, a quarantine, a pause', async () => {
      assert.equal((await request('/actors/door/d/send', { type: 'FORCE' })).status, 422)
      await says('door/d', 'waits for OPEN or FORCE')
      // More than are read.
      for (let kicks = 0; kicks < 9; kicks++)
        await makeDeadLetter(runtime, 'door/d', { type: 'KICK' }, host.servers)
      await makeDeadLetter(runtime, 'door/d', { type: 'FORCE' }, host.servers)
      await says('door/d', 'could not apply FORCE, which is a dead letter')
      await http('/actors/door/d/send', { type: 'OPEN' })
      await says('door/d', 'waits for SHUT until TIME')
      await http('/actors/review/r/quarantine', { reason: 'suspect' })
      await says('review/r', 'is quarantined until it is released')
      await http('/pause?timeoutMs=0', {})
      await says('nap/n', 'waits until the paused runtime is resumed')
      await says('door/d', 'waits for SHUT until TIME')
      await runtime.actor(offer, 'overdue').start()
      await says('offer/overdue', 'waits until the paused runtime is resumed')
      await http('/resume', {})
      await says('offer/overdue', 'has ended')
    })

    await t.test('the audit log has the decision that ends a wait for approval', async () => {
      const chat = runtime.actor(clerk, 'c')
      const toolCallId = (await chat.waitFor('#waiting')).context.waiting[0]?.toolCallId ?? assert.fail()
      const page = (init?: RequestInit) =>
        chatResponse(chat, new Request('http://localhost/?messages', init), {
          privateTools: [],
          mayApprove: true,
          by: 'kim',
        })
      const answer = Object(await (await page()).json()).at(-1)
      answer.parts.at(-1).approval = { approved: true, reason: 'saw the photo' }
      await (await page({ method: 'POST', body: JSON.stringify({ messages: [answer] }) })).text()
      const responses = [
        { type: 'TOOL_APPROVAL', toolCallId, approved: false, reason: 'too much', by: 'bob' },
      ]
      await http('/actors/clerk/c/send', { type: 'MESSAGE', message: 'no', responses })
      const { records } = await http('/audit?type=clerk&key=c')
      assert.deepEqual(
        records.map(({ caller, detail, reason }: Record<string, string>) => [caller, detail, reason]),
        [
          ['ann', 'MESSAGE: denied, if the call was waiting', 'too much'],
          ['kim', 'TOOL_APPROVAL: approved', 'saw the photo'],
          ['ann', 'MESSAGE', undefined],
        ],
      )
    })

    await t.test('the command line', async () => {
      assert.equal(await cli('why', 'order/o'), `parcel › ${FAILS}\n`)
      if (open === embedded) assert.match(await cli('list', 'door', '--why'), /door\/d .* waits for SHUT/)
    })

    await t.test('nothing is said of actors that the reader may not see', async t => {
      t.after(() => {
        may = () => true
      })
      may = ({ type, key }) => type === 'cart' || key === 's5'
      assert.doesNotMatch(
        JSON.stringify(await says('cart/c', 'buy waits for the end of another actor')),
        /order/,
      )
      await says('sync/s5', "push waits under a limit (1 at once) of the key 'acme'")
      assert.equal((await request('/actors/why', { addresses: ['cart/c', 'order/o'] })).status, 403)
    })

    await t.test('missing code, and keys and queues that may come from redacted fields', async () => {
      await start('routed/r', { tenant: 'acme' })
      await says('routed/r', "pack waits in the queue 'acme', which has had no worker for a while")
      runtime = await host.start([...actors, clerk, nap('2')], {
        ...options,
        redact: ['tenant', 'by', 'message'],
      })
      await says('order/o', `parcel › ${FAILS.replace('busy', '[redacted]')}`)
      await says('nap/n', 'is suspended until its code is fixed')
      await says('routed/r', "pack waits in the queue '[redacted]', which has had no worker for a while")
      await says('sync/s5', "push waits under a limit (1 at once), behind 3 others of the key '[redacted]'")
      for (const route of ['/problems', '/doctor', '/system'])
        assert.doesNotMatch(JSON.stringify(await http(route)), /acme/)
      assert.doesNotMatch(JSON.stringify(await http('/audit?type=clerk')), /kim/)
    })

    if (open === embedded)
      await t.test('a backlog beyond queueOffersMax is counted as a minimum', async () => {
        const late = oneStep('late', 'pack', pack)
        runtime = await host.start([...actors, clerk, late], { ...options, limits: { queueOffersMax: 2 } })
        for (const key of ['s', 't']) await start(`routed/${key}`, { tenant: 'acme' })
        await says('routed/t', "pack waits in the queue 'acme', which has had no worker for a while")
        assert.match(await cli('problems'), /pack has at least 2 waiting attempts/)
        assert.match(await cli('system'), /acme +pack +2 or more/)
        await start('late/l', { tenant: 'acme' })
        assert.equal(
          (await until(async () => (await http('/problems?type=late')).queues))[0].example,
          'late/l',
        )
      })

    if (open === embedded)
      await t.test('on a stopped runtime, without definitions', async () => {
        await runtime.stop()
        assert.equal(await cli('why', 'door/d'), 'waits for an event or its timer until TIME\n')
        assert.match(
          (await perdure(undefined, 'list', 'order', '--retrying', ...host.flags)).stderr,
          /leaves out children.* all 1/,
        )
        assert.equal(await cli('why', 'cart/c'), `order/o › parcel › ${FAILS}\n`)
      })
  })
