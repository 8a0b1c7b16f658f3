/** The generated parts of the reference say what the source says. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { generatedPages } from '#test/support/reference/pages.ts'

test('the reference is current', () => {
  const pages = generatedPages()
  assert.ok(pages.length >= 6, 'the generated pages are found')
  const outdated = pages.filter(({ path, text }) => text !== readPage(path).text).map(({ path }) => path)
  assert.ok(
    outdated.length === 0,
    `${outdated.join(', ')}: out of date; run 'npm run docs' and commit the result`,
  )
})

test('the API shows no name that the bundler has numbered', () => {
  assert.deepEqual(readPage('docs/reference/api.md').text.match(/\w+\$\d+/g), null)
})

test('the API shows no computed type', () => {
  const page = readPage('docs/reference/api.md')
  const signatures = blocksOf(page).flatMap(({ title, code }) => (title === 'signature' ? code : []))
  const cells = page.text.match(/(?<=^\| `\w+\??` \| ).+?(?= \| )/gm) ?? []
  assert.ok(signatures.length > 50 && cells.length > 50, 'the types are found')
  const computed = [...signatures, ...cells].filter(type =>
    /\b(keyof|typeof|infer|extends)\b|From</.test(type),
  )
  assert.deepEqual(
    computed,
    [],
    `give these a plain form in test/support/reference/plain-types.ts:\n${computed.join('\n')}`,
  )
})

test('the API lists inherited options with their defaults, and leaves out omitted ones', () => {
  const sections = readPage('docs/reference/api.md').text.split(/^### /m)
  const section = (name: string) => sections.find(text => text.startsWith(`\`${name}\``)) ?? assert.fail(name)
  assert.match(section('defineMachine'), /^\| `executor\?` .*Default/m)
  assert.match(section('RuntimeOptions'), /^\| `authorize\?` /m)
  assert.match(section('StepOptions'), /^\| `attemptMs\?` .*Default/m)
  assert.doesNotMatch(section('StepOptions'), /`queue\?`/)
  assert.doesNotMatch(section('Exploration'), /`skipTime\?`/)
})

test('an option that several types share is described once, and named by the others', () => {
  const { text } = readPage('docs/reference/api.md')
  assert.equal(text.match(/^\| `nkeySeed\?` /gm)?.length, 1)
  const worker = text.split(/^### /m).find(section => section.startsWith('`WorkerOptions`'))
  assert.match(worker ?? '', /As in \[`\w+`\]\(#\w+\): [^.]*`nkeySeed\?`/)
})
