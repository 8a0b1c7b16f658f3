/** What a fallback removes comes back once the provider accepts it, unless a content filter has refused it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { says, status } from '#examples/agents/model-server.ts'
import { reducedWindow } from '#machines/agent/reduced-window.ts'
import { refund, refusingChat } from '#test/support/refusing-chat.ts'

type Chat = Awaited<ReturnType<typeof refusingChat>>

const PASSING = status(400, {}, 'No models provided')
const FULL = /allergic/

function show(chat: Chat, id: string, mediaType: string) {
  const file = { type: 'file', mediaType, url: `data:${mediaType};base64,AAAAAAAA` } as const
  const parts = [{ type: 'text', text: id } as const, file]
  return chat.actor.ask({ type: 'MESSAGE', message: { id, role: 'user', parts } }, { until: 'idle' })
}

for (const [kind, error] of [
  ['an unknown error', PASSING],
  ['a wrong "too long"', status(400, {}, 'prompt is too long')],
] as const)
  for (const count of [1, 2, 5, 9, 14])
    test(`${kind} that passes after ${count} requests removes nothing`, async () => {
      await using chat = await refusingChat('azure')
      chat.next.push(refund('o-1'))
      await chat.say('I am allergic to nuts')
      await show(chat, 'Answered', 'image/png')
      chat.next.push(...Array(count).fill(error))
      await show(chat, 'Refused', 'image/gif')
      while (chat.next.length > 0) await chat.say('Are you there?')
      const requests = await chat.say('Which cake?')
      assert.equal(requests.length, 1)
      assert.match(requests[0]!, /allergic.*tool_calls.*image.png.*image.gif.*Which cake/)
      assert.equal((await chat.window()).reduced, undefined)
    })

test('a lasting refusal costs one request for each message, however many steps its answer has', async () => {
  await using chat = await refusingChat('azure')
  await show(chat, 'Good', 'image/png')
  await show(chat, 'Bad', 'image/heic')
  await chat.say('Well?')
  chat.next.push(refund('o-1'), refund('o-2'))
  const requests = await chat.say('Refund both')
  assert.deepEqual(
    requests.map(request => request.match(/png|heic/g)?.join()),
    ['png,heic', 'png', 'png', 'png'],
  )
  assert.equal(chat.logged.filter(line => line.includes('the provider has refused')).length, 1)
})

test('a passing error during a lasting refusal removes nothing either', async () => {
  await using chat = await refusingChat('azure')
  await show(chat, 'Good', 'image/png')
  await show(chat, 'Bad', 'image/heic')
  await chat.say('Well?')
  chat.next.push(PASSING)
  assert.doesNotMatch((await chat.say('Hello?')).at(-1)!, /png/)
  assert.match((await chat.say('Look again')).at(-1)!, /png/)
})

test('two lasting refusals cost one request too, once a second message has met both', async () => {
  await using chat = await refusingChat('mistral', { toolApproval: { refund: 'user-approval' } })
  chat.next.push(refund('o-1'))
  await chat.say('Refund', '#waiting')
  await chat.actor.ask({ type: 'MESSAGE', mode: 'steer', message: 'Thanks' })
  await chat.decide(true)
  await show(chat, 'Bad', 'image/heic')
  for (const text of ['One', 'Two']) await chat.say(text)
  assert.equal((await chat.say('Three')).length, 2)
})

test('a window that was too long comes back, and what a filter has masked meanwhile stays masked', async () => {
  await using chat = await refusingChat('azure')
  await chat.say(`I am allergic ${'word '.repeat(300)}`)
  chat.filter.charsMax = 1_000
  for (const text of ['Hello', 'POISON', 'Sorry']) await chat.say(text)
  assert.deepEqual(
    (await chat.say('Well?')).map(request => FULL.test(request)),
    [true, false],
  )
  chat.filter.charsMax = Number.POSITIVE_INFINITY
  const requests = await chat.say('Which cake?')
  assert.equal(requests.length, 1)
  assert.match(requests[0]!, FULL)
})

test('a stored form that only lacks the files of a message does not unmask what a filter has refused', async () => {
  await using chat = await refusingChat('azure')
  await show(chat, 'Bad', 'image/heic')
  await chat.say('Well?')
  const { reduced, ...full } = await chat.window()
  assert.deepEqual(reduced?.window.exceptions, { 0: 'without-files' })
  const masked = { ...full, exceptions: { 0: 'refused' } } as const
  assert.deepEqual(reducedWindow(masked, reduced, 3).exceptions, { 0: 'refused' })
})

test('a refused message that a passing error has left behind does not keep the history out', async () => {
  await using chat = await refusingChat('azure')
  await chat.say('I am allergic')
  chat.next.push(PASSING)
  await chat.say('Hello?')
  await chat.say('POISON')
  chat.filter.pattern = /nothing/
  chat.next.push(PASSING)
  assert.doesNotMatch((await chat.say('Are you there?')).at(-1)!, FULL)
  chat.filter.pattern = /POISON/
  assert.match((await chat.say('Which cake?')).at(-1)!, FULL)
})

test('a summary that a passing error has refused is made for the next message', async () => {
  await using chat = await refusingChat('azure', { historyTokens: 300, summarize: true })
  await chat.say(`I am allergic ${'word '.repeat(200)}`)
  chat.next.push(PASSING, PASSING, PASSING)
  for (const text of ['One', 'Two', 'Three']) await chat.say(`${text} ${'word '.repeat(60)}`)
  chat.next.push(says('The guest is allergic'))
  assert.match((await chat.say('Which cake?')).at(-1)!, /The guest is allergic.*Which cake/)
})

test('a message that is too long is never answered without it', async () => {
  await using chat = await refusingChat('azure')
  await chat.say('Hello')
  chat.filter.charsMax = 1_000
  const message = {
    id: 'long',
    role: 'user' as const,
    parts: [{ type: 'text' as const, text: 'word '.repeat(500) }],
  }
  for (let count = 0; count < 2; count++) {
    const { snapshot } = await chat.actor.ask({ type: 'MESSAGE', message }, { until: 'idle' })
    assert.match(snapshot.context.error!.message, /too long/)
  }
})
