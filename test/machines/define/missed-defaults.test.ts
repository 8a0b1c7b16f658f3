import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { limits } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import { missedDefaults } from '#machines/index.ts'
import { verifyWaiting } from '#runtime/core/engine/index.ts'
import { type AnyDefinition, defineMachine, defineStore } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

type ContextOf = (input: Record<string, unknown>) => object

function machineWith(input: z.ZodType | z3.ZodType, contextOf: ContextOf = given => given): AnyDefinition {
  const machine = createMachine({ id: 'order', context: args => contextOf(args.input as never) })
  return defineMachine({ machine, version: '1', input: input as never })
}

/** Starts an order and deploys the edit. Returns the fields that `verify` names, and a wait for a start's warning. */
async function edit(t: TestContext, before: AnyDefinition, after: AnyDefinition, input: object) {
  const deploys = new Deploys(t)
  await deploys.deploy(before)
  await deploys.actor('o-1').start(input, { id: 'start' })
  await deploys.deploy(after)
  const { shard, bindings } = deploys.runtime.engine
  const { differences, missed = [] } = verifyWaiting(shard.journal, bindings, limits)
  assert.deepEqual(differences, [])
  return {
    verified: pathsIn(missed.map(({ what }) => what)),
    context: (await deploys.actor('o-1').getSnapshot())?.context,
    warning: () => warningAtStart(before, after, input),
  }
}

async function warningAtStart(before: AnyDefinition, after: AnyDefinition, input: object) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-defaults-'))
  const first = await createRuntime({ actors: [before], path })
  await first.actor(before, 'o-1').start(input as never)
  await first.stop()
  const logged: { message: string; actors?: string[] }[] = []
  const note = (fields: object, message: string) => logged.push({ ...fields, message })
  const runtime = await createRuntime({ actors: [after], path, logger: { warn: note, error: note } })
  try {
    return await until(() => logged.find(({ message }) => message.includes('had a default')))
  } finally {
    await runtime.stop()
    rmSync(path, { recursive: true, force: true })
  }
}

function pathsIn(notes: readonly string[]) {
  return notes.map(note => /had a default for '(.*?)'/.exec(note)?.[1])
}

const cents = z.object({ cents: z.int() })
const shipping = { shipping: z.int().default(500) }

test('a new default is named at the start and by verify, and is not filled in', async t => {
  const { verified, context, warning } = await edit(
    t,
    machineWith(cents),
    machineWith(cents.extend(shipping)),
    { cents: 9 },
  )
  assert.deepEqual([verified, context], [['context.shipping'], { cents: 9 }])
  assert.deepEqual((await warning()).actors, ['order/o-1'])
})

test('a new default is named for a store', async t => {
  const storeWith = (input: z.ZodType<object>) =>
    defineStore({
      type: 'order',
      version: '1',
      input,
      store: { context: (given: object) => ({ ...given }), on: {} },
    })
  const { verified, warning } = await edit(t, storeWith(cents), storeWith(cents.extend(shipping)), {
    cents: 9,
  })
  assert.deepEqual([verified, (await warning()).actors], [['context.shipping'], ['order/o-1']])
})

test('a new default is named if the schema converts a type', async t => {
  const converting = z.object({ cents: z.string().transform(Number) })
  const { verified, warning } = await edit(
    t,
    machineWith(converting),
    machineWith(converting.extend(shipping)),
    { cents: '9' },
  )
  assert.deepEqual([verified, (await warning()).actors], [['context.shipping'], ['order/o-1']])
})

test('a new default is named if the schema has no JSON Schema', async t => {
  const old = z3.object({ cents: z3.number() })
  const edited = old.extend({ shipping: z3.number().default(500) })
  const { warning } = await edit(t, machineWith(old), machineWith(edited), { cents: 9 })
  assert.deepEqual((await warning()).actors, ['order/o-1'])
})

test('a field that the context function names is added, and needs no note', async t => {
  const named = machineWith(cents.extend(shipping), input => ({ ...input, shipping: input.shipping }))
  const { verified, context } = await edit(t, machineWith(cents), named, { cents: 9 })
  assert.deepEqual([verified, context], [[], { cents: 9, shipping: 500 }])
})

test('an actor whose start was pruned gets a note for each default that it lacks, and for no other field', () => {
  const item = z.object({ sku: z.string(), count: z.int().default(1) })
  const input = cents.extend({
    ...shipping,
    note: z.string().optional(),
    tip: z.int().default(0),
    items: z.array(item),
  })
  const { logic, parser } = machineWith(input, order => ({ order, receipt: undefined }))[behavior]
  const context = { order: { cents: 9, tip: 0, items: [{ sku: 'a' }, { sku: 'b' }] } }
  assert.deepEqual(
    pathsIn(missedDefaults({ address: 'order/o-1', context, start: undefined }, logic, parser!)),
    ['context.order.shipping', 'context.order.items[].count'],
  )
})
