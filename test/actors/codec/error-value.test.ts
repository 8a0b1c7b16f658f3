/** Any thrown value becomes plain data that describes it: complete where possible, and always bounded in size. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { encode, toErrorValue, toTracedError } from '#actors/codec/codec.ts'
import { ERROR_BYTES_MAX, ERROR_DEPTH_MAX } from '#actors/codec/error-value.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { errorOf, explained } from '#actors/errors/wire-error.ts'

const coded = (message: string, code: string, cause?: unknown) =>
  Object.assign(new Error(message, cause === undefined ? undefined : { cause }), { code })

suite('an error as data', () => {
  test('keeps its causes, its aggregated errors, and the code of each', () => {
    const refused = new AggregateError([coded('v4 refused', 'ECONNREFUSED'), new TypeError('v6 off')], '')
    const thrown = new Error('query failed', { cause: coded('fetch failed', 'UND', refused) })
    assert.deepEqual(toErrorValue(thrown), {
      name: 'Error',
      message: 'query failed',
      cause: {
        name: 'Error',
        message: 'fetch failed',
        code: 'UND',
        cause: {
          name: 'AggregateError',
          message: 'v4 refused; v6 off',
          errors: [
            { name: 'Error', message: 'v4 refused', code: 'ECONNREFUSED' },
            { name: 'TypeError', message: 'v6 off' },
          ],
        },
      },
    })
  })

  test('is restored as an equivalent error, and can be summarised in one line', () => {
    const value = toErrorValue(new Error('a', { cause: new AggregateError([coded('b', 'B')], 'several') }))
    const error = errorOf(value)
    assert.ok(error.cause instanceof AggregateError)
    assert.deepEqual(toErrorValue(error), value)
    assert.equal(explained(value), 'a; caused by AggregateError: several')
    assert.equal(explained(toErrorValue(new Error('why: b', { cause: new Error('b') }))), 'why: b')
  })

  test('has a stack only on request, which then includes the stack of its cause', () => {
    function deepDown(): never {
      throw new RangeError('first')
    }
    try {
      deepDown()
    } catch (cause) {
      const thrown = new Error('second', { cause })
      assert.equal(JSON.stringify(toErrorValue(thrown)).includes('deepDown'), false)
      assert.match(
        toTracedError(thrown).stack ?? '',
        /^Error: second\n {4}at .*caused by RangeError: first\n {4}at deepDown/s,
      )
    }
  })

  const around: Record<string, unknown> = { message: 'around' }
  around.cause = { message: 'and', cause: around }
  const deep = Array.from({ length: 10_000 }).reduce<unknown>(
    cause => new Error('deep', { cause }),
    undefined,
  )
  const wide = new AggregateError(Array.from({ length: 10_000 }, (_, n) => new Error(`error ${n}`)))
  const full = new AggregateError(
    Array.from({ length: 30 }, () =>
      Object.assign(new Error('x'.repeat(20_000)), { details: 'y'.repeat(60_000) }),
    ),
  )
  const guarded = Object.defineProperty(new Error('guarded'), 'cause', {
    get() {
      throw new Error('no')
    },
  })
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  const hostile: Record<string, [thrown: unknown, message: RegExp]> = {
    'has a cycle of causes': [around, /^around$/],
    'has thousands of causes': [deep, /^deep$/],
    'aggregates thousands of errors': [wide, /^error 0; error 1; .*more errors, left out/s],
    'exceeds the size limit': [full, /^xxx/],
    'has a getter that throws': [guarded, /^guarded$/],
    'is a proxy that was revoked': [proxy, /./],
    'is data': [{ status: 500 }, /^\{"status":500\}$/],
    'is a symbol': [Symbol('s'), /^Symbol\(s\)$/],
    'is undefined': [undefined, /^undefined$/],
  }
  for (const [what, [thrown, message]] of Object.entries(hostile))
    test(`is bounded and readable when the thrown value ${what}`, () => {
      const value = toTracedError(thrown)
      assert.match(value.message, message)
      assert.ok(encode(value).length <= ERROR_BYTES_MAX * 1.5, `${encode(value).length} bytes`)
      assert.ok(depthOf(value) <= ERROR_DEPTH_MAX + 1)
    })
})

function depthOf({ cause, errors = [] }: ErrorValue): number {
  return 1 + Math.max(0, ...[...errors, ...(cause === undefined ? [] : [cause])].map(depthOf))
}
