import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { InvalidKeyError } from '#actors/errors/errors.ts'
import { addressOf } from '#actors/model/address.ts'
import { attemptToken, readAttemptToken } from '#actors/model/attempt-token.ts'

test('an attempt token is a single NATS subject token and round-trips', async () => {
  await fc.assert(
    fc.property(
      fc.string({ minLength: 1, maxLength: 20, unit: 'grapheme' }),
      fc.string({ minLength: 1 }),
      fc.array(fc.nat(), { minLength: 4, maxLength: 4 }),
      (key, id, [incarnation = 0, epoch = 0, task = 0, attempt = 0]) => {
        const token = { actor: addressOf('order', key), incarnation, id, epoch, task, attempt }
        const text = attemptToken(token)
        assert.match(text, /^[A-Za-z0-9_-]+$/)
        assert.deepEqual(readAttemptToken(text), token)
      },
    ),
  )
})

test('a token names the key of its call, also for a worker that derives the key from its fields', async () => {
  const numbers = fc.array(fc.maxSafeNat(), { minLength: 3, maxLength: 3 })
  const ids = fc.oneof(fc.string(), fc.constantFrom('a~at~1.2.3', 'a\nb'))
  await fc.assert(
    fc.property(ids, numbers, numbers, (id, [incarnation = 0, epoch = 0, task = 0], ofKey) => {
      const token = { actor: 'order/a:b', incarnation, id, epoch, task, attempt: 2 }
      const key = `${token.actor}:${ofKey.join('.')}`
      const text = attemptToken(token, key)
      const { key: named = `${incarnation}.${epoch}.${task}`, ...position } = readAttemptToken(text)
      assert.deepEqual([position, named], [token, ofKey.join('.')])
      const [actor, first, , second, third, attempt] = JSON.parse(Buffer.from(text, 'base64url').toString())
      assert.deepEqual([`${actor}:${first}.${second}.${third}`, attempt], [key, 2])
    }),
    { seed: 1 },
  )
})

test('a malformed attempt token is refused', () => {
  const token = { actor: 'order/o', incarnation: 1, id: 'charge', epoch: 1, task: 0, attempt: 1 }
  const text = attemptToken(token)
  const bad = ['', 'x', text.slice(0, -2), `${text}=`, Buffer.from('[1]').toString('base64url'), '%']
  for (const one of bad) assert.throws(() => readAttemptToken(one), InvalidKeyError, one)
  const noActor = attemptToken({ ...token, actor: 'order' })
  assert.throws(() => readAttemptToken(noActor), InvalidKeyError)
})
