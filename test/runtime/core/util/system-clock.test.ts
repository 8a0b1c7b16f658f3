import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { SystemClock } from '#runtime/core/util/system-clock.ts'

/** Not by `mock.method`, which leaves the inherited method behind as an own property. */
function elapseWithDate(): () => void {
  performance.now = () => Date.now()
  return () => void Reflect.deleteProperty(performance, 'now')
}

test('a timer that became due during system sleep fires soon after the wake-up', () => {
  const wall = Date.now
  let slept = 0
  Date.now = () => wall() + slept
  mock.timers.enable({ apis: ['setTimeout'] })
  try {
    const clock = new SystemClock()
    let [rang, cancelled] = [0, 0]
    clock.after(3_600_000, () => rang++)
    const cancel = clock.after(3_600_000, () => cancelled++)
    mock.timers.tick(30_000)
    assert.equal(rang, 0)
    // Node's timers stand still during system sleep; the wall clock does not.
    slept = 8 * 3_600_000
    cancel()
    mock.timers.tick(30_000)
    mock.timers.tick(1)
    assert.deepEqual([rang, cancelled], [1, 0])
  } finally {
    mock.timers.reset()
    Date.now = wall
  }
})

test('setting the wall clock back neither stops time nor delays timers', async () => {
  const wall = Date.now
  try {
    const clock = new SystemClock()
    const before = clock.now()
    Date.now = () => wall() - 3_600_000
    await new Promise<void>(resolve => clock.after(20, resolve))
    const after = clock.now()
    assert.ok(after > before && after < before + 3_600_000, `${after - before}`)
  } finally {
    Date.now = wall
  }
})

test('after the wall clock is set back, time advances monotonically and converges to it', () => {
  let [wallMs, steadyMs] = [1_700_000_000_000, 5]
  // Replaced by hand, because a mock would record each of the many calls.
  const wallNow = Date.now
  Date.now = () => Math.floor(wallMs)
  performance.now = () => steadyMs
  const pass = (ms: number) => {
    wallMs += ms
    steadyMs += ms
  }
  try {
    const clock = new SystemClock()
    const before = clock.now()
    wallMs -= 3_600_000
    let last = before
    // Frequent reads at fractions of a millisecond must not lose time to rounding.
    for (let passed = 0; passed < 60_000; passed += 1.5) {
      pass(1.5)
      assert.ok(clock.now() >= last)
      last = clock.now()
    }
    assert.ok(last - before > 59_900 && last - before <= 60_000, `${last - before}`)
    pass(3_600_000 * 1_000)
    assert.equal(clock.now(), Math.floor(wallMs))
  } finally {
    Date.now = wallNow
    Reflect.deleteProperty(performance, 'now')
  }
})

test('timers with the same delay fire once and in order, even if others throw or are cancelled', () => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  const restoreElapsed = elapseWithDate()
  try {
    const clock = new SystemClock()
    const rang: string[] = []
    const ring = (name: string) => () => void rang.push(name)
    const cancelFirst = clock.after(100, ring('cancelled'))
    mock.timers.tick(10)
    clock.after(100, ring('a'))
    clock.after(100, () => {
      rang.push('throws')
      clock.after(100, ring('later'))
      throw new Error('of its own')
    })
    clock.after(100, ring('b'))
    const cancelLast = clock.after(100, ring('cancelled too'))
    clock.after(50, ring('sooner'))
    cancelFirst()
    mock.timers.tick(99)
    assert.deepEqual(rang, ['sooner'])
    cancelLast()
    assert.throws(() => mock.timers.tick(1), /of its own/)
    mock.timers.tick(1)
    assert.deepEqual(rang, ['sooner', 'a', 'throws', 'b'])
    cancelFirst()
    mock.timers.tick(100)
    assert.deepEqual(rang, ['sooner', 'a', 'throws', 'b', 'later'])
  } finally {
    restoreElapsed()
    mock.timers.reset()
  }
})

test('a timer set from a timer callback fires in a later turn, even with no delay', () => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  const restoreElapsed = elapseWithDate()
  try {
    const clock = new SystemClock()
    let rang = 0
    const again = () => {
      rang++
      clock.after(0, again)
    }
    clock.after(0, again)
    for (let turn = 1; turn <= 3; turn++) {
      mock.timers.tick(1)
      assert.ok(rang >= turn && rang <= turn * 2, `${rang} in turn ${turn}`)
    }
  } finally {
    restoreElapsed()
    mock.timers.reset()
  }
})

test('a thread that is preempted between its two readings does not put the clock ahead', t => {
  let [time, preemptedMs] = [1_000_000, 0]
  t.mock.method(Date, 'now', () => (time += preemptedMs))
  performance.now = () => time
  t.after(() => void Reflect.deleteProperty(performance, 'now'))
  const clock = new SystemClock()
  preemptedMs = 50
  clock.now()
  preemptedMs = 0
  time += 10
  assert.equal(clock.now(), time)
})
