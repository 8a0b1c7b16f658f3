/**
 * The manual is correct as far as a program can tell: its TypeScript compiles against the built package, and its links
 * resolve.
 *
 * Each `ts` block is a module. A block whose title is a file name (```ts orders.ts) stands alone, and other blocks of
 * its page can import it. Any other block may use what earlier blocks of its page declare or import, and what `SCOPE`
 * does. Declarations that a reader need not see go into a comment before the block: `<!-- ts declare const id: string -->`.
 *
 * The `@example` of a doc comment is the body of a function. It may use what `SCOPE` and `EXAMPLE_SCOPE` declare.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { suite, test } from 'node:test'
import { parseSync } from 'oxc-parser'
import { readOwnPackage } from '#runtime/tools/cli/init/own-package.ts'
import { anchorsOf, blocksOf, linksOf, type Page, quotesStarter, readPages } from '#test/support/manual.ts'
import { ApiReference, type Example } from '#test/support/reference/api.ts'
import { root } from '#test/support/root.ts'

const SCOPE = `
import { activity, asks, connect, createRuntime, createWorker, defineMachine, defineStore, defineWorkflow, each, ref, sends, starts } from 'perdure'
import type { ActivityArguments, AnyDefinition, Runtime } from 'perdure'
import { assign, emit, sendTo, setup } from 'xstate'

declare const payments: { charge(cents: number, key: string, signal?: AbortSignal): Promise<{ receipt: string }> }
const charge = activity(({ input, idempotencyKey }: ActivityArguments<number>) => payments.charge(input, idempotencyKey))
const orderMachine = setup({
  types: {
    input: {} as { amount: number; customer?: string },
    context: {} as { amount: number; customer: string },
    events: {} as { type: 'APPROVE'; by: string } | { type: 'CANCEL' },
    emitted: {} as { type: 'paid'; cents: number },
  },
  actors: { charge },
}).createMachine({
  id: 'order',
  context: ({ input }) => ({ customer: '', ...input }),
  initial: 'approval',
  states: { approval: { tags: 'waiting' }, charging: {}, paid: { type: 'final' }, rejected: { type: 'final' } },
})
const order = defineMachine({
  machine: orderMachine,
  version: '1',
  selectors: { amount: ({ context }) => context.amount },
  attributes: ({ context }) => ({ customer: context.customer, amount: context.amount }),
})
declare const runtime: Runtime
declare const actors: AnyDefinition[]
declare const path: string
declare const signal: AbortSignal
`

const EXAMPLE_SCOPE = `${SCOPE}
import assert from 'node:assert/strict'
import { createUIMessageStreamResponse, tool } from 'ai'
import { Decimal } from 'decimal.js'
import { calls, defineClass, httpStatusOf, NonRetryableError, queryJournal, saga, sleep, step, undo } from 'perdure'
import { chatMessages, chatResponse, chatStream, defineAgent, eventTools, modelActivity, toolScope } from 'perdure/agents'
import { createClient } from 'perdure/client'
import { connectNats, connectWithFailover, streamSource } from 'perdure/nats'
import { outboxSchema, postgresOutbox } from 'perdure/postgres'
import { useActor, usePage } from 'perdure/react'
import { createTestRuntime, explore, startNatsServer } from 'perdure/testing'
import { z } from 'zod'

declare const cents: number, key: string, sku: string, token: string, request: Request, response: Response
declare const stock: { reserve(key: string, sku: string): Promise<void>; release(key: string): Promise<void> }
declare const pool: import('pg').Pool
declare const to: Parameters<Parameters<typeof streamSource>[0]['route']>[1]
const invoice = defineWorkflow({ type: 'invoice', *run(_, cents: number) { return 'receipt' } })
const cart = defineWorkflow({ type: 'cart', events: { ADD: z.object({ sku: z.string() }) }, replies: { ADD: z.number() }, *run() {} })
const support = defineAgent({ type: 'support', model: 'openai/gpt-5' })
const actor = runtime.actor(order, 'o-1')
const client = createClient<[typeof order]>({ url: '/perdure' })
const handle = client.actor('order', 'o-1')
const outbox = await postgresOutbox(pool)
const transaction = await pool.connect()
const schedule = await runtime.schedule('nightly')
const group = await runtime.consumerGroup('mailer', order)
`

type Module = [path: string, text: string]

const COMPILER_OPTIONS = {
  strict: true,
  noEmit: true,
  target: 'esnext',
  lib: ['esnext'],
  module: 'nodenext',
  moduleDetection: 'force',
  // With these three options, the compiler refuses what Node.js cannot run by stripping types.
  rewriteRelativeImportExtensions: true,
  erasableSyntaxOnly: true,
  verbatimModuleSyntax: true,
  types: ['node'],
  skipLibCheck: true,
}

/** The fields by which a declaration leads to the identifiers that it binds. */
const BINDING_FIELDS = ['declaration', 'declarations', 'specifiers', 'local', 'id', 'properties', 'elements']
const PATTERN_FIELDS: Readonly<Record<string, string>> = {
  Property: 'value',
  AssignmentPattern: 'left',
  RestElement: 'argument',
}

/** A page with errors, which shows that the checks find them. */
const WRONG: Page = {
  path: 'wrong.md',
  text: [
    '# A `title`, twice',
    '# A `title`, twice',
    '[good](#a-title-twice-1) [page](missing.md) `[code](missing.md)`',
    '[anchor](#missing) [file](package.json)',
    '<!-- ts declare const key: string -->',
    '```ts',
    'const handle = runtime.actor(order, key)',
    '```',
    '```ts',
    "await handle.send({ type: 'CANCEL' })",
    "await handle.send({ type: 'MISSING' })",
    '```',
  ].join('\n'),
}

suite('the manual', () => {
  const pages = readPages()
  const examples = new ApiReference().examples()

  test('has an example for each exported function and each method of a handle', () => {
    for (const expected of ['createRuntime', 'useActor', 'defineWorkflow', 'ActorHandle.send'])
      assert.ok(
        examples.some(({ name }) => name === expected),
        `${expected} is not found`,
      )
    // For an overload without a comment, editors show the comment of the first.
    assert.deepEqual(
      examples.filter(({ name, code }, index) => !code && name !== examples[index - 1]?.name),
      [],
    )
  })

  test('has code that compiles against the built package', () => {
    // A page that adds to the package's types would change them for all others.
    const augmenting = pages.filter(page => /^declare module 'perdure'/m.test(page.text))
    // The frameworks are not installed here: test/scenarios/frameworks.ts compiles and runs their guide.
    const others = pages.filter(page => !augmenting.includes(page) && !page.path.endsWith('/frameworks.md'))
    const together = [...[...others, WRONG].flatMap(modulesOf), ...exampleModules(examples)]
    const errors = [together, ...augmenting.map(modulesOf)].flatMap(typeErrors)
    const isExpected = (error: string) => error.startsWith(`${WRONG.path}:`)
    assert.deepEqual(
      errors.filter(error => !isExpected(error)),
      [],
    )
    assert.match(errors.filter(isExpected).join('\n'), /^wrong\.md:11: .*MISSING.*$/)
  })

  test('has links and anchors that resolve', () => {
    assert.deepEqual(brokenLinks(pages), [])
    assert.deepEqual(brokenLinks([WRONG]), ['wrong.md:3: missing.md', 'wrong.md:4: #missing'])
  })

  test('has no link that leads out of the package', () => {
    const packed = readOwnPackage()
    const isPacked = (path: string) => packed.has(path)
    const packedPages = pages.filter(page => isPacked(page.path))
    assert.ok(packedPages.some(page => page.path === 'docs/README.md'))
    assert.deepEqual(brokenLinks(packedPages, isPacked), [])
    const outward = { path: 'wrong.md', text: '[in](LICENSE) [out](CONTRIBUTING.md)' }
    assert.deepEqual(brokenLinks([outward], isPacked), ['wrong.md:1: CONTRIBUTING.md'])
  })
})

function brokenLinks(
  pages: readonly Page[],
  exists = (path: string) => existsSync(join(root, path)),
): string[] {
  const anchors = new Map(pages.map(page => [page.path, anchorsOf(page)]))
  return pages.flatMap(page =>
    linksOf(page)
      .filter(({ target }) => {
        const [file = '', anchor] = target.split('#')
        const path = file === '' ? page.path : posix.join(posix.dirname(page.path), file)
        if (anchor !== undefined && anchors.has(path)) return !anchors.get(path)?.has(anchor)
        return !exists(path)
      })
      .map(({ target, line }) => `${page.path}:${line}: ${target}`),
  )
}

/** Compiles the modules in one run. The folder is inside the package, so that `perdure` resolves through its `exports`. */
function typeErrors(modules: readonly Module[]): string[] {
  const folder = mkdtempSync(join(root, 'dist', 'manual-'))
  try {
    const files = [
      ['tsconfig.json', JSON.stringify({ compilerOptions: COMPILER_OPTIONS })],
      ['scope.ts', withExports(SCOPE)],
      ...modules,
    ] as const
    for (const [path, text] of files) {
      mkdirSync(dirname(join(folder, path)), { recursive: true })
      writeFileSync(join(folder, path), text)
    }
    const tsc = [join(root, 'node_modules', '.bin', 'tsc'), '--pretty', 'false']
    const { stdout, stderr } = spawnSync(process.execPath, tsc, { cwd: folder, encoding: 'utf8' })
    return `${stdout}${stderr}`
      .split('\n')
      .filter(line => /^\S/.test(line))
      .map(line => line.replace(/\.md\/[^(]+\((\d+),\d+\)/, '.md:$1'))
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function exampleModules(examples: readonly Example[]): Module[] {
  const { declared, specifierOf } = namesOf(EXAMPLE_SCOPE)
  const imports = `import { ${declared.map(specifierOf)} } from './scope.ts'`
  return [
    ['comments/scope.ts', withExports(EXAMPLE_SCOPE)],
    ...examples.map(
      ({ name, code = '' }, index): Module => [
        `comments/${name}-${index}.ts`,
        `${imports}; async function* example() { ${code}\n}`,
      ],
    ),
  ]
}

/** The blocks of a page as files, in which the code has the line numbers that it has on the page. */
function modulesOf(page: Page): Module[] {
  const scope = posix.relative(page.path, 'scope.ts')
  /** For each name that a block may use, the statement that imports it. */
  const statements = new Map(importsOf(SCOPE, scope))
  return blocksOf(page)
    .filter(({ language }) => language === 'ts' || language === 'typescript')
    .filter(({ title }) => title !== 'example' && title !== 'signature') // generated from the declarations
    .filter(block => !quotesStarter(page, block)) // test/examples/starter.test.ts compares these with their files
    .map(({ title, code, line }) => {
      const isFile = title.endsWith('.ts')
      const file = isFile ? title : `line-${line}.ts`
      const { declared } = namesOf(code)
      // Vitest is not installed here, and its `test` is used as Node's is.
      const source = withExports(code.replace("from 'vitest'", "from 'node:test'"))
      const imports = [...statements]
        .filter(([name]) => !isFile && !declared.includes(name))
        .map(([, statement]) => statement)
      for (const [name, statement] of importsOf(code, `./${file}`)) statements.set(name, statement)
      return [posix.join(page.path, file), imports.join('') + '\n'.repeat(line - 1) + source]
    })
}

function importsOf(code: string, path: string): [name: string, statement: string][] {
  const { declared, specifierOf } = namesOf(code)
  return declared.map(name => [name, `import { ${specifierOf(name)} } from '${path}';`])
}

function withExports(code: string): string {
  const { declared, exported, specifierOf } = namesOf(code)
  return `${code}\nexport { ${declared
    .filter(name => !exported.includes(name))
    .map(specifierOf)
    .join(', ')} }\n`
}

/** The names at the top level of a module. */
function namesOf(code: string) {
  const { program, module } = parseSync('block.ts', code, { sourceType: 'module' })
  const types = new Set([
    ...Array.from(code.matchAll(/(?:^ *|; |export )(?:type|interface) (\w+)/gm), ([, name]) => name),
    ...module.staticImports.flatMap(({ entries }) =>
      entries.filter(({ isType }) => isType).map(({ localName }) => localName.value),
    ),
  ])
  return {
    specifierOf: (name: string) => (types.has(name) ? `type ${name}` : name),
    declared: [...new Set(program.body.flatMap(boundNames))],
    exported: module.staticExports.flatMap(({ entries }) => entries.map(({ exportName }) => exportName.name)),
  }
}

function boundNames(node: unknown): string[] {
  if (Array.isArray(node)) return node.flatMap(boundNames)
  if (typeof node !== 'object' || node === null) return []
  const fields = node as { type: string; name: string } & Record<string, unknown>
  if (fields.type === 'Identifier') return [fields.name]
  const inPattern = PATTERN_FIELDS[fields.type]
  return (inPattern === undefined ? BINDING_FIELDS : [inPattern]).flatMap(field => boundNames(fields[field]))
}
