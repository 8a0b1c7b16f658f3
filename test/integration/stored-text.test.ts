/** Text comes back as it went in: half a surrogate pair, NUL and U+FEFF, in every place that is stored or searched. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { compareStrings } from '#actors/model/attributes.ts'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const ODD = [
  '',
  'b',
  '\0',
  '\0b',
  '\ud83d',
  '\ud83e',
  '\ude00',
  '\ud83d\u0001',
  '\ud83d\ud83d',
  '😀',
  '😀b',
  '\ufeff',
  '\ufffd',
]
const TEXTS = [...ODD, ...ODD.map(text => `a${text}`), '\ufeff'.padEnd(100, 'x')].sort(compareStrings)
const NAME = 'na\ud83dme'

const note = defineMachine({
  version: '1',
  machine: setup({
    types: { input: {} as string, context: {} as { text: string; by?: unknown } },
  }).createMachine({
    id: 'note',
    context: ({ input }) => ({ text: input }),
    tags: ['\ud83d\0'],
    on: { SET: { actions: assign({ by: ({ event }) => event.by }) } },
  }),
  attributes: ({ context: { text } }) => ({ text, [NAME]: text }),
})

test('states, histories, ids, tags and attributes are the same after a restart, and are found', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const set = (text: string) => [{ type: 'SET', by: { [text]: text } }, { id: `id${text}` }] as const
  const first = await createRuntime({ actors: [note], path })
  // Enough other actors that the index is used.
  await Promise.all(Array.from({ length: 300 }, (_, n) => first.actor(note, `other-${n}`).start(`M${n}`)))
  for (const [n, text] of TEXTS.entries()) {
    await first.actor(note, `\ufeff\0${n}`).start(text)
    await first.actor(note, `\ufeff\0${n}`).send(...set(text))
  }
  await first.stop()

  await using runtime = await createRuntime({ actors: [note], path })
  const listed = async (query: object) => {
    const texts: string[] = []
    for await (const { attributes } of runtime.list(note, query)) texts.push(attributes.text)
    return texts
  }
  const all = [...TEXTS, ...Array.from({ length: 300 }, (_, n) => `M${n}`)].sort(compareStrings)
  for (const [n, text] of TEXTS.entries()) {
    const actor = runtime.actor(note, `\ufeff\0${n}`)
    assert.deepEqual((await actor.getSnapshot())?.context, { text, by: { [text]: text } })
    const { command } = (await historyOf(actor)).at(-1)!
    assert.deepEqual([command.kind === 'message' && command.event, { id: command.commandId }], set(text))
    assert.equal((await actor.send(...set(text))).duplicate, true)
    assert.deepEqual(await listed({ where: { text } }), [text])
    assert.deepEqual(await listed({ where: { [NAME]: text } }), [text])
    const at = all.indexOf(text)
    assert.equal(await runtime.count(note, { where: { text: { gte: text } } }), all.length - at)
    assert.equal(await runtime.count(note, { where: { text: { lt: text } } }), at)
    assert.deepEqual(await listed({ orderBy: '-text', limit: n + 1 }), all.toReversed().slice(0, n + 1))
    assert.deepEqual(
      await listed({ orderBy: 'text', where: { text: { gte: text } }, limit: 2 }),
      all.slice(at, at + 2),
    )
  }
  assert.deepEqual(await listed({ orderBy: NAME }), all)
  assert.equal(await runtime.count(note, { tag: '\ud83d\0' }), all.length)
})

test("a leading U+FEFF is kept without msgpackr's native addon", () => {
  const script = `
    import assert from 'node:assert/strict'
    import { decode, encode } from '${new URL('../../actors/codec/codec.ts', import.meta.url).href}'
    for (const length of [0, 28, 29, 61, 62, 252, 253, 65_532, 65_533]) {
      const text = '\\uFEFF' + 'x'.repeat(length)
      const plain = [text, 0xefbbbf, 1.5, -200, { [text]: '\\uFEFF' + text }, 'x' + text, Array(20).fill(text)]
      for (const value of [text, plain, [new Uint8Array(encode(text)), new Map([[text, plain]]), 2n ** 70n]])
        assert.deepEqual(decode(encode(value)), value)
    }`
  const env = { ...process.env, MSGPACKR_NATIVE_ACCELERATION_DISABLED: 'true' }
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { env })
  assert.equal(status, 0, String(stderr).slice(0, 2_000))
})

test('an attribute may be named __proto__', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const named = defineMachine({
    version: '1',
    machine: setup({ types: { input: {} as string, context: {} as { text: string } } }).createMachine({
      id: 'named',
      context: ({ input }) => ({ text: input }),
    }),
    attributes: ({ context: { text } }) => ({ ['__proto__']: text }),
  })
  for (const key of ['before', 'after']) {
    await using runtime = await createRuntime({ actors: [named], path })
    await runtime.actor(named, key).start(key)
    const found = []
    for await (const one of runtime.list(named, { where: { ['__proto__']: 'before' } }))
      found.push([one.key, Object.entries(one.attributes)])
    assert.deepEqual(found, [['before', [['__proto__', 'before']]]])
  }
})
