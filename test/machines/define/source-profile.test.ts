/** The same module, built in many ways, is never taken for an edited one; an edit is noticed across the usual ways. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { transformSync as swc } from '@swc/core'
import { type TransformOptions, transformSync } from 'esbuild'
import * as xstate from 'xstate'
import { behavior } from '../../../actors/model/definition.js'
import { isEdited } from '../../../machines/index.js'
import * as perdure from '../../../runtime/index.js'

const ORDER = `
import { activity, defineActor, workflow } from 'perdure'
import { assign, setup } from 'xstate'
enum Tier { Plain, Gold }
const DAY = 24 * 60 * 60_000
const order = workflow({
  type: 'order',
  actors: { charge: activity(async () => 1) },
  *run({ sleep, charge }, cents: number) {
    // A comment.
    const fee: number = cents > 10_000 ? 0 : 50
    const labelOf = (amount: number): string => \`Gebühr: \${amount}\\n\`
    try {
      if (cents !== undefined) yield* charge({ fee: fee, 'label': labelOf(fee as number), note: "it's due" })
    } finally {
      yield* sleep('1d')
    }
    return { fee, isPaid: true }
  },
})
const machine = setup({
  guards: {
    isGold: ({ context }) => context.tier === Tier.Gold && typeof context.since !== 'undefined',
    isLate: ({ context }) => (context.dates?.due ?? 0) > 2 * DAY + 60 * 1000,
  },
}).createMachine({
  id: 'tab',
  context: { total: 0 },
  on: { ADD: { actions: assign({ total: ({ context, event }) => context.total + event.cents * 2 }) } },
})
export const definitions = [order, defineActor({ machine })]
`

const esbuild = (options: TransformOptions) => (source: string) =>
  transformSync(source, { loader: 'ts', format: 'cjs', ...options }).code
const bySwc = (target: 'es2018' | 'es2022', minify: boolean) => (source: string) =>
  swc(source, {
    jsc: {
      parser: { syntax: 'typescript' },
      target,
      ...(minify && { minify: { compress: true, mangle: true } }),
    },
    module: { type: 'commonjs' },
    minify,
  }).code

const PLAIN = {
  esbuild: esbuild({}),
  tsx: esbuild({ keepNames: true, minifyWhitespace: true }),
  swc: bySwc('es2022', false),
}
const REWRITING = {
  minified: esbuild({ minify: true }),
  'minified with names': esbuild({ minify: true, keepNames: true }),
  'minified by swc': bySwc('es2022', true),
  es2018: esbuild({ target: 'es2018' }),
  'es2018 by swc': bySwc('es2018', false),
}

function profilesOf(source: string, builds: Record<string, (source: string) => string>): [string, string][] {
  return Object.entries(builds).map(([name, build]) => {
    const module = { exports: { definitions: [] as perdure.AnyDefinition[] } }
    const require = (id: string) => (id === 'xstate' ? xstate : perdure)
    new Function('module', 'exports', 'require', build(source))(module, module.exports, require)
    return [name, module.exports.definitions.map(one => one[behavior].sourceProfile!()).join(' ')]
  })
}

test('no build of the same code counts as an edit', () => {
  const profiles = profilesOf(ORDER, { ...PLAIN, ...REWRITING })
  for (const [one, before] of profiles)
    for (const [other, now] of profiles) assert.equal(isEdited(before, now), false, `${one}, then ${other}`)
})

for (const [from, to] of [
  [': 50', ': 60'],
  ["'1d'", "'2d'"],
  ['isPaid: true', 'isPaid: false'],
  ['cents > 10', 'cents >= 10'],
  ['    try {', '    yield* sleep(5)\n    try {'],
  ['cents * 2', 'cents * 3'],
] as const)
  test(`the edit to ${JSON.stringify(to)} is noticed, also in another build`, () => {
    const edited = profilesOf(ORDER.replace(from, to), PLAIN)
    for (const [one, before] of profilesOf(ORDER, PLAIN))
      for (const [other, now] of edited) assert.equal(isEdited(before, now), true, `${one}, then ${other}`)
  })

test('a changed constant is noticed between minified builds', () => {
  const [before, now] = [ORDER, ORDER.replace(': 50', ': 60')].map(
    source => profilesOf(source, { minified: REWRITING.minified })[0]![1],
  )
  assert.equal(isEdited(before!, now!), true)
})
