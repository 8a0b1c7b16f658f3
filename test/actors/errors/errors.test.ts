import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as errors from '#actors/errors/errors.ts'
import type { PerdureError, RequestErrorCode, SetupError, SetupErrorCode } from '#runtime/index.ts'

type Same<One, Other> = [One, Other] extends [Other, One] ? true : false

// An error can be made only with a code of the exported type, and its `code` has that type.
true satisfies Same<ConstructorParameters<typeof PerdureError>[0], RequestErrorCode>
true satisfies Same<PerdureError['code'], RequestErrorCode>
true satisfies Same<ConstructorParameters<typeof SetupError>[0], SetupErrorCode>
true satisfies Same<SetupError['code'], SetupErrorCode>

test('the code of every class of errors is in the public type', () => {
  const classes = Object.values(errors).filter(
    one => typeof one === 'function' && one.prototype instanceof errors.PerdureError,
  )
  const codes = classes
    .map(one => Reflect.construct(one as never, ['a', [], 'b', []]) as PerdureError)
    .map(error => error.code)
  assert.deepEqual([...new Set(codes)].sort(), [...errors.requestErrorCodes].sort())
})
