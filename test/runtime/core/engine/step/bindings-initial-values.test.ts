/** If a plain context has a value such as `Date.now()`, each restart counts as an edit, and the errors say why. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const roomMachine = (createdAt: number, more = {}) =>
  createMachine({
    id: 'room',
    context: { createdAt, score: 0 },
    on: { POINT: { actions: assign({ score: ({ context }) => context.score + 1 }) }, ...more },
  })

async function resetAfterDeploy(machine: ReturnType<typeof roomMachine>): Promise<string> {
  const first = defineMachine({ machine: roomMachine(1), version: '1' })
  const second = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([first])
  await rt.actor(first, 'r').start(undefined)
  for (let count = 0; count < 3; count++) await rt.actor(first, 'r').send({ type: 'POINT' })
  await rt.deploy({ actors: [second] })
  await rt.actor(second, 'r').send({ type: 'POINT' })
  return rt
    .actor(second, 'r')
    .reset({ toSeq: 3, reason: 'a point too many' })
    .then(
      () => 'the reset has succeeded',
      error => error.message,
    )
}

test('a refused reset names the initial value that has changed, its likely cause and the remedy', async () => {
  assert.match(
    await resetAfterDeploy(roomMachine(2)),
    /context\.createdAt changed from 1 to 2.*such as Date\.now\(\).*Make the context a function/,
  )
})

test('after a real edit, the error does not blame the time', async () => {
  assert.match(await resetAfterDeploy(roomMachine(2, { LEAVE: {} })), /use the definition that it ran$/)
})
