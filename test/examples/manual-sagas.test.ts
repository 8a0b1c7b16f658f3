/** Runs `explore` over each workflow of the manual that compensates, with its code as the page has it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { transformSync } from 'esbuild'
import {
  type ActorDefinition,
  activity,
  defineWorkflow,
  saga as inSaga,
  type NoEvent,
  NonRetryableError,
  step,
  undo,
  type WorkflowLogic,
} from '#runtime/index.ts'
import { explore } from '#runtime/tools/testing/index.ts'
import { blocksOf, readPages } from '#test/support/manual.ts'

type Saga = ActorDefinition<WorkflowLogic<object, unknown, NoEvent, object, NoEvent>>

// The checkout with Stripe needs a server, and manual-payments.test.ts explores it. The saga of the recipes never ends.
const TESTED_ELSEWHERE = ['docs/guides/payments.md', 'docs/guides/recipes.md']
const pages = readPages().filter(page => !TESTED_ELSEWHERE.includes(page.path))
const sagas = pages.flatMap(page =>
  blocksOf(page).flatMap(({ code }) =>
    [...code.matchAll(/defineWorkflow\(\{\n.*?^\}\)/gms)]
      .map(([source]) => ({ path: page.path, source }))
      .filter(({ source }) => /\b(saga|undo|shield)\(|paid: pay\(/.test(source)),
  ),
)

const helper = pages
  .flatMap(blocksOf)
  .flatMap(({ code }) => /function\* pay\(.*undo\(.*?^\}/ms.exec(code) ?? [])[0]

/** What the sagas refer to. The functions note in `held` what they have taken and not given back. */
function scopeOf(source: string, held: Set<string>): Record<string, unknown> {
  const stock = { reserve: async () => held.add('stock').size, release: async () => held.delete('stock') }
  const gateway = {
    charge: async () => ({ receipt: held.add('money').size }),
    refund: async () => held.delete('money'),
  }
  const calls = Object.entries<() => Promise<unknown>>({ ...stock, ...gateway }).map(([name, run]) => [
    name,
    source.includes('actors:') ? activity(run) : run,
  ])
  const payments = { ...gateway, find: async () => (held.has('money') ? { id: 'ch-1' } : undefined) }
  const surroundings = {
    stock,
    gateway,
    payments,
    mail: { send() {} },
    Declined: class extends Error {},
  }
  return {
    defineWorkflow,
    NonRetryableError,
    saga: inSaga,
    step,
    undo,
    ...surroundings,
    ...Object.fromEntries(calls),
  }
}

test('the tutorial has a saga, and the guide has one with `undo` and one with `shield`', () => {
  for (const [path, call] of [
    ['docs/start/workflow.md', 'undo('],
    ['docs/guides/compensation.md', 'undo('],
    ['docs/guides/compensation.md', 'race('],
    ['docs/guides/compensation.md', 'shield('],
  ] as const)
    assert.ok(
      sagas.some(saga => saga.path === path && saga.source.includes(call)),
      `${path}: ${call}`,
    )
})

test('the manual compensates only within `saga`', () => {
  for (const { path, source } of sagas) assert.doesNotMatch(source.split('saga(')[0]!, /\bundo\(/, path)
})

for (const { path, source } of sagas)
  test(`the saga ${/type: (\S+),/.exec(source)?.[1]} of ${path} completes or gives everything back`, async () => {
    const { code } = transformSync(`${source};${helper}`, { loader: 'ts' })
    const statuses = new Set<string>()
    const held = new Set<string>()
    const scope = scopeOf(source, held)
    const saga: Saga = new Function(...Object.keys(scope), `return ${code}`)(...Object.values(scope))
    await explore(
      () => ({
        actors: [saga],
        logger: { warn() {}, error() {} },
        async scenario(runtime) {
          held.clear()
          await runtime.actor(saga, 's').start({ sku: 'tea', cents: 900 })
          await runtime.actor(saga, 's').output()
        },
        async check(runtime) {
          const { status } = (await runtime.actor(saga, 's').getSnapshot())!
          statuses.add(status)
          // A run that has reached the step after its saga keeps what it has bought.
          let isSold = status === 'done'
          for await (const { value } of runtime.actor(saga, 's').history()) isSold ||= value === 'notify'
          const bought = source.includes('charge')
            ? ['stock', 'money']
            : source.includes('pay(')
              ? ['money']
              : []
          assert.deepEqual([...held], isSold ? bought : [])
        },
      }),
      { lostReplies: true, only: ({ label }) => !/^fail:.*:release:/.test(label) },
    )
    assert.deepEqual(statuses, new Set(['done', 'error', 'stopped']))
  })

test('explore loses the replies only of steps whose attempts can run out', async () => {
  const steps = defineWorkflow({
    type: 'steps',
    version: '1',
    *run() {
      yield* step('unlimited', () => {})
      yield* step('limited', () => {}, { retry: { attempts: 3 } })
    },
  })
  const tried = await explore(
    () => ({
      actors: [steps],
      logger: { warn() {}, error() {} },
      scenario: runtime => runtime.actor(steps, 's').start(),
      check: async runtime => (await runtime.actor(steps, 's').getSnapshot())?.status !== 'active',
    }),
    { lostReplies: true, only: ({ kind }) => kind === 'fail' },
  )
  assert.deepEqual(tried.map(({ label }) => label).sort(), [
    'fail:steps/s:limited:1',
    'fail:steps/s:unlimited:1',
    'lost-reply:steps/s:limited:1',
  ])
})
