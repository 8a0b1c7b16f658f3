import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, createMachine } from 'xstate'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { defineMachine } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'

const raw = z.object({ cents: z.number() })
const withFee = raw.extend({ fee: z.number().default(7) })
const capped = ({ cents }: { cents: number }) => ({ cents: Math.min(cents, 1000) })
const withTenth = (input: { cents: number }) => ({ ...capped(input), fee: input.cents / 10 })

function orderWith(input: object, names: readonly string[]) {
  const context = ({ input }: { input: Record<string, unknown> }) =>
    Object.fromEntries(names.map(name => [name, input[name]]))
  const machine: AnyStateMachine = createMachine({ id: 'order', context: context as () => object })
  return defineMachine({ machine, version: '1', ...({ input } as object) })
}

/** Returns the fee that a waiting order gets from the edited schema, or why that order is suspended. */
async function feeAfter(t: TestContext, edited: object) {
  const site = new Deploys(t)
  await site.deploy(orderWith(raw.transform(capped), ['cents']))
  await site.actor('k').start({ cents: 5000 }, { id: site.id })
  const order = orderWith(edited, ['cents', 'fee'])
  const { differences } = site.waiting(order)
  await site.deploy(order)
  await site.runtime.advance('1m')
  assert.equal(site.suspension('order/k'), differences[0]?.what ?? '')
  return site.suspension('order/k') || (await site.state('k')).context.fee
}

const DOUBTFUL = {
  'a transform computes it': raw.transform(withTenth),
  'a transform computes it for one amount': raw.transform(input => ({
    ...capped(input),
    fee: input.cents === 5000 ? 1 : 0,
  })),
  'a transform overrides its default': withFee.transform(input => ({
    ...capped(input),
    fee: input.cents > 2000 ? 50 : input.fee,
  })),
  'a transform may have used it up': withFee.transform(({ cents, fee }) => ({
    ...capped({ cents: cents - fee }),
    fee,
  })),
  'a transform before the schema computes it': z.preprocess(withTenth, withFee),
  'a transform without a JSON Schema computes it': z3.object({ cents: z3.number() }).transform(withTenth),
}

for (const [how, schema] of Object.entries(DOUBTFUL))
  test(`a new field suspends a waiting actor, as verify has said, if ${how}`, async t => {
    assert.match(String(await feeAfter(t, schema)), /'fee' of its context cannot be computed/)
  })

const CERTAIN = {
  'a transform passes it on': withFee.transform(input => ({ ...input, ...capped(input) })),
  'its own transform gives it': raw.extend({
    fee: z
      .number()
      .optional()
      .transform(fee => fee ?? 7),
  }),
  'its schema has no JSON Schema': z3.object({ cents: z3.number(), fee: z3.number().default(7) }),
}

for (const [how, schema] of Object.entries(CERTAIN))
  test(`a waiting actor gets a default if ${how}`, async t => {
    assert.equal(await feeAfter(t, schema), 7)
  })
