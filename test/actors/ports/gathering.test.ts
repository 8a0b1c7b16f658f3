/** Callers wait for each other, but not for one that hangs, or for ever new ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Gathering } from '#actors/ports/gathering.ts'

function open() {
  const timers = new Set<() => void>()
  const gathering = new Gathering({
    after(_, task) {
      timers.add(task)
      return () => timers.delete(task)
    },
  })
  const passed: string[] = []
  /** Returns a function that ends the preparation. */
  function join(name: string) {
    let end = (_?: Error) => {}
    const preparation = new Promise<string>((resolve, reject) => {
      end = error => (error ? reject(error) : resolve(name))
    })
    void gathering
      .join(preparation)
      .catch(String)
      .then(result => passed.push(result))
    return (error?: Error) => turn(end(error))
  }
  return { timers, passed, join }
}

test('a round waits for those that ran at its beginning, and each caller gets its own result', async () => {
  const { timers, passed, join } = open()
  const endA = join('a')
  const endB = join('b')
  await endA()
  join('late and slow')
  await join('late')()
  assert.deepEqual(passed, [])
  await endB(new Error('b'))
  assert.deepEqual(passed.sort(), ['Error: b', 'a', 'late'])
  assert.equal(timers.size, 0)
})

test('a preparation that hangs delays only one round', async () => {
  const { timers, passed, join } = open()
  const endSlow = join('slow')
  await join('a')()
  for (const fire of timers) fire()
  await join('b')()
  assert.deepEqual(passed, ['a', 'b'])
  await endSlow()
  assert.deepEqual(passed, ['a', 'b', 'slow'])
})
