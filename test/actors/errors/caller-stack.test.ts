import assert from 'node:assert/strict'
import { test } from 'node:test'
import { types } from 'node:util'
import { withCallerStack } from '#actors/errors/caller-stack.ts'
import { StepFailedError } from '#actors/errors/errors.ts'

const failure = () => new StepFailedError('order/o-1', 3, 'a bug', new TypeError('a bug'))

test('the copy has the class, fields and cause of the error, whose own stack is unchanged', () => {
  const error = failure()
  const { stack } = error
  const copy = withCallerStack(error) as StepFailedError
  assert.notEqual(copy, error)
  assert.deepEqual(copy, error)
  assert.ok(types.isNativeError(copy))
  assert.equal(copy.cause, error.cause)
  assert.match(copy.stack!, /^StepFailedError: order\/o-1 failed on entry 3/)
  assert.doesNotMatch(copy.stack!, /at failure/)
  assert.equal(error.stack, stack)
})

test("an error that is not Perdure's is returned as it is", () => {
  const own = new TypeError('a bug in a predicate')
  assert.equal(withCallerStack(own), own)
})

test('a browser without captureStackTrace gets the error too', t => {
  const { captureStackTrace } = Error
  t.after(() => Object.assign(Error, { captureStackTrace }))
  Object.assign(Error, { captureStackTrace: undefined })
  assert.deepEqual(withCallerStack(failure()), failure())
})
