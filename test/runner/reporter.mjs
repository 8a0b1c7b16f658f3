/**
 * Forwards node:test events to the parent process. Errors are formatted here, because serialization loses their classes
 * and getters, differently in each Node version.
 */
import { AssertionError } from 'node:assert'
import { relative } from 'node:path'
import { inspect } from 'node:util'

/** Failure type of a suite that failed only because its tests did. */
const REPEATED = 'subtestsFailed'
/** Failure type of tests that were cancelled because their suite failed. */
const CANCELLED = 'cancelledByParent'
/** Node reports an error after the end of its test only as this diagnostic, without failing a test. */
const TOO_LATE = /asynchronous activity after the test ended/

// biome-ignore lint/correctness/useYield: a reporter is a generator; this one writes nothing itself.
export default async function* report(events) {
  /** Names from the file down to the test that was reported last. */
  const names = []
  for await (const { type, data } of events) {
    const { nesting, name, details } = data
    if (type === 'test:dequeue') process.send({ type: 'begun', name, nesting })
    else if (type === 'test:diagnostic' && TOO_LATE.test(data.message))
      process.send({ type: 'failed', path: ['after the end of a test'], why: data.message })
    else if (type === 'test:diagnostic' && nesting > 0)
      process.send({ type: 'written', line: `${names.join(' › ')}: ${data.message}` })
    else if (type === 'test:start') names.splice(nesting, Infinity, name)
    else if (type === 'test:pass' || type === 'test:fail') {
      names.splice(nesting, Infinity, name)
      const message = { path: [...names], ms: details.duration_ms, isSuite: details.type === 'suite' }
      const { error } = details
      if (data.skip !== undefined && data.skip !== false)
        process.send({ ...message, type: 'skipped', why: textOf(data.skip) })
      else if (data.todo !== undefined && data.todo !== false)
        process.send({ ...message, type: 'todo', why: textOf(data.todo) })
      else if (type === 'test:pass' || error?.failureType === REPEATED)
        process.send({ ...message, type: type === 'test:pass' ? 'passed' : 'repeated' })
      else process.send({ ...message, type: 'failed', place: placeOf(data), why: describe(error) })
      if (nesting === 0) process.emit('test-file-ended')
    }
  }
}

function textOf(reason) {
  return typeof reason === 'string' ? reason : ''
}

function placeOf({ file, line, column }) {
  return file === undefined ? undefined : `${relative('.', file)}:${line}:${column}`
}

function describe(failure) {
  if (failure?.failureType === CANCELLED) return 'did not end before its suite failed'
  const error = failure?.cause ?? failure
  if (typeof error === 'string') return error
  if (!(error instanceof AssertionError)) return readable(inspect(error, { depth: 5 }))
  // A generated message already shows the difference.
  const isShown = error.generatedMessage || error.operator === '=='
  const values = `\nexpected: ${inspect(error.expected)}\nfound: ${inspect(error.actual)}`
  return readable(isShown ? error.stack : `${error.stack}${values}`)
}

/** Removes Node's internal frames from a stack trace. */
function readable(text) {
  return text
    .split('\n')
    .filter(line => !/^\s+at (.*\(?node:|async Promise\.all)/.test(line))
    .join('\n')
}
