import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { normalizedSource } from '#machines/define/normalized-source.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

/** TypeScript that plain Node.js and tsx turn into different JavaScript. */
const FUNCTIONS = [
  '(a: number /* cents */, b?: string,): number => { // the sum\n return (a as number) + b!.length; }',
  'async <T,>(x: T) => (await (x as any)).y satisfies unknown',
  '(a) => [undefined, a ? undefined : undefined, 1_000, 0.50, 0xff, 86_400_000, 1_0n]',
  String.raw`() => ['it\'s', "é\n", '\u{1f600}\x41', 'a' + 'b']`,
  // biome-ignore lint/suspicious/noTemplateCurlyInString: the text is source code
  '(a) => `é ${a}` + `${(a)} b` + "c"',
  String.raw`() => [/^\p{L}+\/$/u, /a/]`,
  '(order) => order.map((order, x) => ({ order, x })).map(function* (order) { yield* (order) })',
  '() => { const f = () => 1; function g() {} class C {} return { f, g, C, h: (h) => h } }',
  '() => [new Map<string, number>(), new Intl.Collator(), new Date().getTime(), (new Set).size]',
  '(a, b) => [(a * b) + 1, (a + b) * 2, ((a + b) as number) * 2, a * (-b), (a && b) || a, a ? (b ? 1 : 2) : 3]',
  "async () => (await import('node:os')).EOL",
  'async (open) => { using a = open(); await using b = open(); return [a, b] }',
]

test('plain Node.js and tsx give a function the same normalized source', t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const file = join(path, 'functions.mts')
  writeFileSync(
    file,
    `const order = [\n${FUNCTIONS.join(',\n')}]\nconsole.log(JSON.stringify(order.map(String)))`,
  )
  const sourcesUnder = (...flags: string[]): string[] =>
    JSON.parse(execFileSync(process.execPath, [...flags, file], { encoding: 'utf8' }))
  const [plain, underTsx] = [sourcesUnder(), sourcesUnder('--import', import.meta.resolve('tsx'))]
  for (const [index, source] of plain.entries()) {
    assert.notEqual(source, underTsx[index])
    assert.equal(normalizedSource(source), normalizedSource(underTsx[index]!), underTsx[index])
  }
})

test('an edit changes the normalized source', () => {
  const edits = [
    ['(a + b) * c', 'a + b * c'],
    ['a - (b - c)', 'a - b - c'],
    ['!(a && b)', '!a && b'],
    ['(a ?? b).c', 'a ?? b.c'],
    ['round(a) * b', 'round(a * b)'],
    ['Date.now', 'Date.now()'],
    ['a.line2', 'a.line3'],
    ['({ line2: a })', '({ line3: a })'],
    ['priceV2(a)', 'priceV3(a)'],
    ['({ a: b })', '({ a })'],
    ['x1 + y', 'x2 + y'],
    ['a > 100', 'a > 1000'],
    ["'a b'", "'a  b'"],
    ["'// a'", "'// b'"],
    ["'1'", '1'],
    ['/a/', '/a/i'],
    ['{ if (a) { b(); c() } }', '{ if (a) { b() } c() }'],
  ]
  for (const [before, after] of edits)
    assert.notEqual(normalizedSource(`() => ${before}`), normalizedSource(`() => ${after}`), before)
})
