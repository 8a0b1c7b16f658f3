/** Watching generators leaves those of data as they are, also when they take steps between their items. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow, type Step } from '#runtime/index.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const types = { events: {} as { type: 'PAGE' } }

/** Takes the steps of a stream up to its next item. */
function* nextOf(stream: Iterable<number | { kind: string }>): Step<number | undefined> {
  const iterator = stream[Symbol.iterator]()
  let result = iterator.next()
  while (!result.done && typeof result.value !== 'number') result = iterator.next(yield result.value)
  return result.value
}

test('a generator that takes steps between its items may be read item by item, also after its end', () => {
  const paging = defineWorkflow({
    type: 'w',
    types,
    *run({ receive }) {
      function* pages() {
        for (const page of [1, 2]) {
          yield* receive('PAGE')
          yield page
        }
        yield* receive('PAGE')
      }
      const stream = pages()
      return [yield* nextOf(stream), yield* nextOf(stream), yield* nextOf(stream), yield* nextOf(stream)]
    },
  })
  const run = new SteppedWorkflow(paging)
  for (const _ of [1, 2, 3]) run.send('PAGE')
  assert.deepEqual(run.snapshot.output, [1, 2, undefined, undefined])
})

test('a generator of the host that a workflow has read from is unchanged', () => {
  function* echoing(): Generator<unknown, void, unknown> {
    for (let value: unknown = 'first'; ;) value = yield value
  }
  const echo = echoing()
  const reading = defineWorkflow({
    type: 'w',
    types,
    *run({ receive }) {
      echo[Symbol.iterator]().next()
      yield* receive('PAGE')
    },
  })
  assert.equal(new SteppedWorkflow(reading).snapshot.status, 'active')
  assert.deepEqual(Reflect.ownKeys(echo), [])
  assert.equal(echo[Symbol.iterator](), echo)
  assert.deepEqual(echo.next('second'), { value: 'second', done: false })
})
