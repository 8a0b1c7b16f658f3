/** The warning about ended children that pile up under a parent which keeps running. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, setup, spawnChild } from 'xstate'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const RETAINED = { retainMs: '1d', rememberIdsMs: '1d' } as const

async function started(t: TestContext, definition: AnyDefinition) {
  const lines: string[] = []
  const note = (_fields: unknown, message: string) => void lines.push(message)
  const logger = { warn: note, error: note }
  const runtime = await createTestRuntime({ actors: [definition], now: '2026-01-01T12:00:00Z', logger })
  t.after(() => runtime.stop())
  return { runtime, lines }
}

const job = createMachine({
  initial: 'running',
  states: { running: { after: { 1000: 'finished' } }, finished: { type: 'final' } },
})

const TENANTS = [
  { what: 'has no final state', warnings: 1 },
  {
    what: 'can end, but has run for a month with keep',
    options: { keep: { entries: 10 } },
    canEnd: true,
    age: '31d',
    warnings: 1,
  },
  { what: 'can end, and is young', canEnd: true, warnings: 0 },
  { what: 'asks for no retention', options: {}, warnings: 0 },
  { what: 'uses its ids again', ids: 20, warnings: 0 },
] as const

for (const tenant of TENANTS)
  test(`the ended children of a tenant that ${tenant.what} cause ${tenant.warnings} warnings`, async t => {
    const { options, canEnd, age, ids } = { options: RETAINED, canEnd: false, age: 0, ids: 180, ...tenant }
    const machine = setup({ actors: { job } }).createMachine({
      id: 'tenant',
      initial: 'open',
      states: { open: {}, closed: canEnd ? { type: 'final' } : {} },
      on: { JOB: { actions: spawnChild('job', { id: ({ event }) => event.id }) } },
    })
    const definition = defineMachine({ machine, version: '1', ...options })
    const { runtime, lines } = await started(t, definition)
    const acme = runtime.actor(definition, 'acme')
    await acme.start()
    await runtime.advance(age)
    for (let first = 0; first < 180; first += 20) {
      const jobs = Array.from({ length: 20 }, (_, index) => `j-${(first + index) % ids}`)
      await Promise.all(jobs.map(id => acme.send({ type: 'JOB', id })))
      await runtime.advance('2s')
    }
    assert.equal(lines.length, tenant.warnings, lines.join('\n'))
    for (const line of lines) assert.match(line, /'tenant' keeps running, and its ended children pile up/)
  })
