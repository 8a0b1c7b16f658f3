import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'

test('a listener that throws or rejects is reported, and the others are still called', async () => {
  const errors: string[] = []
  const followers = new Followers(error => errors.push((error as Error).message))
  const heard: string[] = []
  followers.onLive('job/j', () => {
    throw new Error('thrown')
  })
  followers.onLive('job/j', async () => {
    throw new Error('rejected')
  })
  const end = followers.onLive('job/j', ({ event }) => heard.push(event.type))
  followers.notifyLive('job/j', { type: 'TOKEN' }, 1)
  await Promise.resolve()
  assert.deepEqual(errors, ['thrown', 'rejected'])
  end()
  followers.notifyLive('job/j', { type: 'LATE' }, 1)
  assert.deepEqual(heard, ['TOKEN'])
})
