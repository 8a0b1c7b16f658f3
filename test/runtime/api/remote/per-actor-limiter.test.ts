import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { PerActorLimiter, type Slot } from '#runtime/api/remote/per-actor-limiter.ts'

/** Submits `count` commands to an actor that remembers eight ids, so four may be unanswered. */
function crowd(count: number) {
  const perActorLimiter = new PerActorLimiter(limitsWith({ recentCommandsMax: 8, remoteRequestsMax: 10 }))
  const places: Slot[] = []
  const refused: unknown[] = []
  const enter = async (address: string) => {
    try {
      places.push(await perActorLimiter.enter(address))
    } catch (error) {
      refused.push(error)
    }
  }
  for (let n = 0; n < count; n++) void enter('counter/c')
  const settled = () => new Promise(resolve => setImmediate(resolve))
  return { places, refused, enter, settled }
}

test('at most half of recentCommandsMax are in flight per actor; a reply admits the next', async () => {
  const { places, enter, settled } = crowd(6)
  await settled()
  assert.equal(places.length, 4)
  places[2]!.leave()
  await settled()
  assert.equal(places.length, 5)
  void enter('counter/other')
  await settled()
  assert.equal(places.length, 6, 'another actor has places of its own')
})

test('no newer command is sent while a command with a lost reply is unresolved', async () => {
  const { places, settled } = crowd(10)
  await settled()
  for (const place of places.slice(0, 2)) place.doubt()
  places[2]!.leave()
  places[3]!.leave()
  places[0]!.leave()
  await settled()
  assert.equal(places.length, 4)
  places[1]!.leave()
  await settled()
  assert.equal(places.length, 8)
})

test('commands are refused when remoteRequestsMax are already waiting', async () => {
  const { places, refused, settled } = crowd(15)
  await settled()
  assert.deepEqual([places.length, refused.length], [4, 1])
  assert.equal((refused[0] as { code?: string }).code, 'Overloaded')
})

test('an operation waits for the replies to earlier commands, but not for one that awaits a state', async () => {
  const limiter = new PerActorLimiter(limitsWith({ recentCommandsMax: 4 }))
  const first = await limiter.enter('counter/c')
  first.awaitsState = true
  const second = await limiter.enter('counter/c')
  const third = limiter.enter('counter/c')
  let isAnswered = false
  const answered = limiter.whenAnswered('counter/c').then(() => (isAnswered = true))
  second.leave()
  await new Promise(resolve => setImmediate(resolve))
  assert.equal(isAnswered, false)
  ;(await third).leave()
  await answered
})

test('a command may await a state behind other commands, unless one of those does', async () => {
  const limiter = new PerActorLimiter(limitsWith({}))
  const enter = () => limiter.enter('counter/c')
  await enter()
  const waiting = await enter()
  assert.equal(waiting.mayAwaitState, true)
  waiting.awaitsState = true
  assert.equal((await enter()).mayAwaitState, false)
  waiting.leave()
  assert.equal((await enter()).mayAwaitState, true)
})
