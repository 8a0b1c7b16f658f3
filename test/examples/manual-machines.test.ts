/** The manual's machines end the same when their events come early. Its checkout is in manual-payments.test.ts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NonRetryableError } from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { importPage, type PageMachine } from '#test/support/import-page.ts'

const logger = { warn() {}, error() {} }
const withoutDefer = (code: string) => code.replace(/,\s+defer: \[.*?\]/, '')

async function importMachine(page: string, name: string, edit = (code: string) => code) {
  const isWanted = (code: string) => code.includes(`export const ${name} =`)
  return (await importPage<Record<string, PageMachine>>(page, code => (isWanted(code) ? edit(code) : '')))[
    name
  ]!
}

/** Sends the events a minute apart. In every run, the final state and the calls must be `expected`. */
function exploreStory(definition: PageMachine, calls: string[], events: string, expected: string) {
  return explore(
    () => {
      const made: string[] = []
      return {
        actors: [definition],
        logger,
        activities: Object.fromEntries(calls.map(name => [name, async () => `receipt ${made.push(name)}`])),
        async scenario(runtime) {
          const handle = runtime.actor(definition, 'k')
          await handle.start({ amount: 900 })
          for (const type of events.split(' ')) {
            await runtime.advance('1m')
            const sent = type === 'cancel()' ? handle.cancel('no') : handle.send({ type, cents: 500 })
            await sent.catch(error => assert.equal(error.code, 'NotHandled'))
          }
        },
        async check(runtime) {
          const { value } = (await runtime.actor(definition, 'k').getSnapshot())!
          assert.equal([value, ...made].join(' '), expected)
        },
      }
    },
    { outages: true, only: ({ kind }) => kind === 'outage', onProgress() {} },
  )
}

const MACHINES: { page: string; name: string; calls: string[]; stories: Record<string, string> }[] = [
  {
    page: 'docs/guides/machines.md',
    name: 'purchase',
    calls: ['charge', 'refund'],
    stories: { 'SHIPPED CANCEL': 'shipped charge', 'cancel() SHIPPED': 'closed charge refund' },
  },
  {
    page: 'docs/guides/early-events.md',
    name: 'booking',
    calls: ['charge', 'refund'],
    stories: {
      'CONFIRM EXTRA CANCEL EXTRA': 'confirmed charge charge charge',
      CANCEL: 'closed charge refund',
    },
  },
]

for (const { page, name, calls, stories } of MACHINES)
  test(`the ${name} of ${page} ends the same after each outage, but not without its \`defer\``, async () => {
    const definition = await importMachine(page, name)
    const forgetful = await importMachine(page, name, withoutDefer)
    for (const story of Object.entries(stories)) {
      await exploreStory(definition, calls, ...story)
      await assert.rejects(exploreStory(forgetful, calls, ...story), /outlasted the next message/)
    }
  })

test("the README's order charges once, if a second approval meets its charge", async () => {
  await exploreStory(await importMachine('README.md', 'order'), ['charge'], 'APPROVE APPROVE', 'paid charge')
})

test('the guide to early events is right about clicks, and about events that are left', async () => {
  const booking = await importMachine('docs/guides/early-events.md', 'booking')
  let failure: Error | undefined = new Error('down')
  const charged: unknown[] = []
  await using runtime = await createTestRuntime({
    actors: [booking],
    logger,
    activities: { charge: async ({ input }) => (failure ? Promise.reject(failure) : charged.push(input)) },
  })
  const declined = runtime.actor(booking, 'declined')
  await declined.start(undefined)
  const { held, handled } = await declined.ask({ type: 'CONFIRM' })
  assert.deepEqual([held, handled], [true, false])
  failure = new NonRetryableError('declined')
  await runtime.advance('1m')
  const letters = []
  for await (const letter of runtime.deadLetters.list()) letters.push(letter)
  assert.match(JSON.stringify(letters), /CONFIRM/)

  failure = new Error('down')
  const handle = runtime.actor(booking, 'b')
  await handle.start(undefined)
  await handle.send({ type: 'CONFIRM' })
  for (const at of [1, 2]) await handle.send({ type: 'EXTRA', cents: 1, at })
  for (const id of ['a', 'b']) await handle.send({ type: 'EXTRA', cents: 2 }, { id })
  for (const id of ['c', 'c']) {
    await handle.send({ type: 'EXTRA', cents: 3 }, { id })
    await runtime.advance('1m')
  }
  failure = undefined
  await runtime.advance('10m')
  assert.deepEqual(charged, [900, 1, 1, 2, 3])
})
