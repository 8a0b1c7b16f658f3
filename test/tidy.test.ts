/**
 * Rules for the source code that neither the compiler nor Biome checks. Each runs over every source file, and over small samples,
 * bad and good, which show that the rule finds what it should and nothing else.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { sourceRoot } from './support/source-root.js'
import { deadExports } from './support/tidy-exports.js'
import { folders, importCycles, importMatrix, type Packages } from './support/tidy-imports.js'
import { bad, good } from './support/tidy-samples.js'
import { comments, headers, longFunctions, mirrors, onlyTests, untyped } from './support/tidy-shape.js'
import { type Finding, parseSource, readSources, type Source } from './support/tidy-source.js'
import { bannedTokens } from './support/tidy-tokens.js'

const root = sourceRoot(dirname(fileURLToPath(import.meta.url)))
const packages = packagesOf(join(root, 'package.json'))

interface Rule {
  readonly title: string
  find(sources: readonly Source[]): Finding[]
}

const rules: Readonly<Record<string, Rule>> = {
  imports: {
    title: 'folders and packages are imported only where that is allowed',
    find: sources => importMatrix(sources, packages),
  },
  cycles: { title: 'no module imports itself, directly or through others', find: importCycles },
  exports: { title: 'every export is used', find: deadExports },
  ports: {
    title: 'clock, randomness, timers, console and process are used only through ports',
    find: bannedTokens,
  },
  functions: { title: 'functions are short', find: longFunctions },
  headers: { title: 'every module begins with a header comment', find: headers },
  comments: { title: 'no comment is a to-do or turns off the type checker', find: comments },
  any: { title: 'no `any`', find: untyped },
  places: { title: 'every test is in the folder that mirrors its subject', find: mirrors },
  only: { title: 'no test is marked `only`', find: onlyTests },
}

suite('the source code', () => {
  const sources = readSources(root, [...folders, 'examples', 'test'])

  test('the sources are found', () => {
    assert.ok(sources.some(source => source.topFolder === 'actors'))
    assert.ok(sources.some(source => source.path === 'test/tidy.test.ts'))
  })
  test('the six packages that Perdure is built on are installed with it, and used', () => {
    const used = sources
      .filter(({ topFolder }) => folders.some(folder => folder === topFolder))
      .flatMap(({ imports }) => imports.map(({ specifier }) => specifier))
    const nats = ['@nats-io/transport-node', '@nats-io/jetstream', '@nats-io/kv']
    for (const name of ['xstate', '@xstate/store', ...nats, 'msgpackr', 'better-sqlite3', 'pino']) {
      assert.ok(packages.dependencies.includes(name), `package.json does not depend on ${name}`)
      assert.ok(
        used.some(specifier => specifier === name || specifier.startsWith(`${name}/`)),
        `no source file imports ${name}`,
      )
    }
  })
  for (const { title, find } of Object.values(rules)) test(title, () => clean(find(sources)))
})

suite('the rules', () => {
  for (const [name, { title, find }] of Object.entries(rules))
    test(`“${title}” finds its bad samples`, () => {
      const samples = bad[name] ?? []
      assert.ok(samples.length > 0, 'a rule needs a bad sample, to show that it finds anything')
      for (const [what, files] of samples) {
        const found = find(parseAll(files)).map(one => one.what)
        assert.ok(found[0]?.includes(what), `expected “${what}”, found [${found.join('; ')}]`)
      }
    })
  for (const [name, files] of Object.entries(good))
    test(`nothing is found in ${name}`, () => {
      for (const { find } of Object.values(rules)) clean(find(parseAll(files)))
    })
  test('a finding names file and line', () => {
    const [found] = untyped(parseAll({ 'actors/a.ts': '\n\nlet a: any' }))
    assert.deepEqual([found?.file, found?.line], ['actors/a.ts', 3])
  })
})

function clean(findings: readonly Finding[]): void {
  const lines = findings.map(({ file, line, what, instead }) => `${file}:${line}  ${what}\n    ${instead}`)
  assert.ok(findings.length === 0, `${findings.length} found\n${lines.join('\n')}`)
}

function parseAll(files: Readonly<Record<string, string>>): Source[] {
  return Object.entries(files).map(([path, text]) => parseSource(path, text))
}

function packagesOf(path: string): Packages {
  const found = JSON.parse(readFileSync(path, 'utf8')) as Partial<
    Record<keyof Packages | 'peerDependencies', object>
  >
  return {
    dependencies: Object.keys({ ...found.dependencies, ...found.peerDependencies }),
    devDependencies: Object.keys(found.devDependencies ?? {}),
  }
}
