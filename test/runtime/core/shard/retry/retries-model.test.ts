/**
 * Generated workflows fail, by an outage or by a bug in their own code. The cause is removed, and an operator retries them. The model is
 * the program's text: a run that completes has had each effect outside its `catch` blocks once, and no compensation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineStore, defineWorkflow, each, ref, starts } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '#test/simulation/random.ts'
import { fewRuns } from '#test/support/effort.ts'
import { Outside, retryAll } from '#test/support/retry-fixture.ts'

const LEAVES = ['act', 'act', 'act', 'sleep', 'emit', 'send', 'bug', 'bug', 'each'] as const
const HANDLERS = ['act', 'sleep', 'sleep', 'emit', 'send'] as const
const NESTED = [
  'all',
  'all',
  'catch',
  'wrap',
  'replace',
  'finally',
  'child',
  'start',
  'task',
  'shield',
] as const

interface Node {
  readonly kind: (typeof LEAVES)[number] | (typeof NESTED)[number]
  readonly name: string
  /** For a `try` statement the second is its handler. */
  readonly blocks: readonly Block[]
}
type Block = readonly Node[]

function drawProgram(random: Random): Block {
  let count = 0
  const node = (kind: Node['kind'], ...blocks: Block[]) => ({ kind, name: `${kind}${++count}`, blocks })
  const some = (max: number, draw: () => Node) => Array.from({ length: random.between(1, max) }, draw)
  const block = (depth: number): Block =>
    some(3, () => {
      if (depth === 0 || random.chance(0.55)) return node(random.pick(LEAVES))
      const kind = random.pick(NESTED)
      if (kind === 'all' || kind === 'task') return node(kind, block(depth - 1), block(depth - 1))
      if (kind === 'child' || kind === 'start' || kind === 'shield') return node(kind, block(depth - 1))
      return node(
        kind,
        block(depth - 1),
        some(2, () => node(random.pick(HANDLERS))),
      )
    })
  return [node('act'), ...block(3)]
}

/** The leaves that a run without a failure passes, and whether each is in a `finally` block. */
function* leavesOf(block: Block, isFinally = false): Generator<Node & { readonly isFinally: boolean }> {
  for (const node of block) {
    const [first = [], second = []] = node.blocks
    if (node.kind === 'each')
      for (const item of itemsOf(node)) yield { kind: 'act', name: item, blocks: [], isFinally }
    else if (node.blocks.length === 0) yield { ...node, isFinally }
    yield* leavesOf(first, isFinally)
    if (['all', 'task', 'finally'].includes(node.kind))
      yield* leavesOf(second, isFinally || node.kind === 'finally')
  }
}

const itemsOf = ({ name }: Node) => ['a', 'b', 'c'].map(item => name + item)

// biome-ignore lint/suspicious/noExplicitAny: the tools of three workflows with different actors
type Tools = any

function* play(tools: Tools, block: Block, bugs: ReadonlySet<string>): Generator<Tools, void, Tools> {
  for (const node of block) {
    const { kind, name } = node
    const [first, second] = node.blocks.map(inner => () => play(tools, inner, bugs))
    if (kind === 'act') yield* tools.act(name)
    else if (kind === 'sleep') yield* tools.sleep(`${name.at(-1)}1s`)
    else if (kind === 'emit') tools.emit({ type: name })
    else if (kind === 'send') tools.sendTo(ref('bank', 'b'), { type: 'BOOK', name })
    else if (kind === 'bug' && bugs.has(name)) throw new Error(name)
    else if (kind === 'each') {
      for (const item of (yield* tools.actEach(itemsOf(node))) as PromiseSettledResult<unknown>[])
        if (item.status === 'rejected') throw item.reason
    } else if (kind === 'all') yield* tools.all([first!(), second!()])
    else if (kind === 'shield') yield* tools.shield(first!())
    else if (kind === 'child' && tools.child) yield* tools.child(node.blocks[0])
    else if (kind === 'start' && tools.start) yield* tools.start({ key: name, input: node.blocks[0] })
    else if (kind === 'child' || kind === 'start') yield* first!()
    else if (kind === 'task') {
      const task = yield* tools.begin(first!())
      yield* second!()
      yield* task
    } else if (kind !== 'bug') yield* guarded(kind, first!, second!)
  }
}

function* guarded(kind: Node['kind'], body: () => Generator<Tools>, handler: () => Generator<Tools>) {
  try {
    yield* body()
  } catch (error) {
    if (kind === 'finally') throw error
    yield* handler()
    throw kind === 'catch' ? error : new Error('it failed', kind === 'wrap' ? { cause: error } : {})
  } finally {
    if (kind === 'finally') yield* handler()
  }
}

function shop(outside: Outside, bugs: ReadonlySet<string>) {
  const leaves = { act: outside.activity(), actEach: each(outside.activity(), { concurrency: 2 }) }
  const run = (tools: Tools, block: Block) => play(tools, block, bugs)
  const child = defineWorkflow({ type: 'child', actors: leaves, run })
  const started = defineWorkflow({ type: 'started', version: '1', actors: { ...leaves, child }, run })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { ...leaves, child, start: starts(started) },
    run,
  })
  const bank = defineStore({
    type: 'bank',
    version: '1',
    create: () => undefined,
    store: {
      context: { names: [] as string[] },
      on: { BOOK: ({ names }, { name }: { name: string }) => ({ names: [...names, name] }) },
    },
  })
  return { order, bank, actors: [order, started, bank] }
}

const textOf = (block: Block): string =>
  block.map(({ name, blocks }) => name + blocks.map(inner => `{${textOf(inner)}}`).join('')).join(' ')

async function completes(seed: number): Promise<boolean> {
  const random = new Random(seed)
  const program = drawProgram(random)
  const leaves = [...leavesOf(program)]
  const [outside, bugs] = [new Outside(), new Set<string>()]
  const faulty = leaves.filter(({ kind }) => kind === 'act' || kind === 'bug')
  const faults = [random.pick(faulty), random.pick(faulty)].slice(random.between(0, 1))
  for (const { kind, name } of faults) (kind === 'bug' ? bugs : outside.down).add(name)
  const { order, bank, actors } = shop(outside, bugs)
  await using runtime = new VirtualTimeRuntime({ actors, logger: { warn() {}, error() {} } })
  const handle = runtime.actor(order, 'o')
  const status = async () => (await runtime.advance('1h').then(() => handle.getSnapshot()))?.status
  const story = `seed ${seed}: ${textOf(program)}; ${faults.map(({ name }) => name).join(' and ')} failed`
  await handle.start(program)
  // The faults are removed one by one, and the first retry may come too early.
  for (const { name } of [...(random.chance(0.3) ? [{ name: '' }] : []), ...faults]) {
    if ((await status()) !== 'error') break
    outside.down.delete(name)
    if (bugs.delete(name) || random.chance(0.3)) await runtime.crash()
    await retryAll(runtime, order)
  }
  const end = await status()
  assert.notEqual(end, 'active', story)
  const effects = [
    ...outside.done,
    ...((await runtime.actor(bank, 'b').getSnapshot())?.context.names ?? []),
    ...[...runtime.engine.service.journal.published(0)].flatMap(({ published }) =>
      published.map(({ event }) => event.type),
    ),
  ]
  // An event of a handler reports a failure, and is published at each.
  const isOnce = (name: string) =>
    !name.startsWith('emit') || leaves.some(one => one.name === name && !one.isFinally)
  const had = effects.filter(isOnce).sort()
  assert.deepEqual(had, [...new Set(had)], story)
  if (end !== 'done') return false
  const expected = leaves.filter(({ kind }) => kind !== 'bug' && kind !== 'sleep').map(({ name }) => name)
  assert.deepEqual(had, expected.filter(isOnce).sort(), story)
  assert.deepEqual(
    expected.filter(name => !effects.includes(name)),
    [],
    story,
  )
  return true
}

test('a retried workflow has each of its effects once, or is left', async () => {
  const seeds = fewRuns(500)
  let completed = 0
  for (let seed = 1; seed <= seeds; seed++) if (await completes(seed)) completed++
  assert.ok(completed > seeds / 2, `only ${completed} of ${seeds} completed`)
})
