/** Streams and limits of agents, through every kind of client. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { chatMessages, chatResponse, chatStream, defineAgent } from '#machines/agent/index.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { localFixture, remoteFixture } from '#test/contracts/client-fixtures.ts'
import { haltAfter, SHOW_ALL, StreamReader } from '#test/support/agent-fixture.ts'
import { ChatPage } from '#test/support/chat-page.ts'
import { clusterFixture } from '#test/support/cluster-fixture.ts'
import { until } from '#test/support/until.ts'

let nats: NatsServer
before(async () => {
  nats = await startNatsServer()
})
after(() => nats.stop())

const fixtures = {
  embedded: localFixture,
  'through the socket': remoteFixture,
  'in a cluster': clusterFixture(() => nats.url),
}

for (const [where, open] of Object.entries(fixtures))
  test(`${where}: early and late readers get the complete answer once, across a restart`, async () => {
    const halt = haltAfter(2)
    const long = 'x'.repeat(100_000)
    await using server = await startModelServer([
      says(long),
      says('The first attempt', haltAfter(2)),
      says('A second attempt ends', halt),
    ])
    const definition = defineAgent({ type: 'chat', version: '1', model: modelAt(server.url) })
    await using fixture = await open([definition])
    const chat = fixture.client.actor(definition, 'c')
    await chat.ask({ type: 'MESSAGE', message: 'One' }, { until: 'idle' })
    await chat.send({ type: 'MESSAGE', message: 'Two' })
    const early = new StreamReader(chatStream(chat, SHOW_ALL))
    await early.shows('The first')
    const late = new StreamReader(chatStream(chat, SHOW_ALL))
    await late.shows('The first')
    await fixture.crash()
    await early.shows('A second')
    halt.resume()
    await late.shows('A second attempt ends')
    const streamed = [await early.message, await late.message]
    const stored = (await chatMessages(chat))[3]
    assert.deepEqual(streamed, [stored, stored])
    assert.deepEqual(
      server.prompts[2]?.map(one => one.content),
      ['One', long, 'Two'],
    )
  })

for (const where of ['through the socket', 'in a cluster'] as const)
  test(`${where}: a page sends a photo and regenerates its answer; an ended conversation refuses it`, async () => {
    await using server = await startModelServer([says('A cat'), says('A dog')])
    const definition = defineAgent({ type: 'chat', version: '1', model: modelAt(server.url) })
    await using fixture = await fixtures[where]([definition])
    const chat = fixture.client.actor(definition, 'c')
    const page = new ChatPage(request => chatResponse(chat, request, SHOW_ALL))
    const url = `data:image/png;base64,${Buffer.alloc(2 << 20, 'photo').toString('base64')}`
    await page.sendMessage({ text: 'What?', files: [{ type: 'file', mediaType: 'image/png', url }] })
    await page.regenerate()
    assert.deepEqual([page.text, JSON.stringify(server.prompts[1]).includes(url)], ['What? | A dog', true])
    assert.deepEqual(await chatMessages(chat), JSON.parse(JSON.stringify(page.messages)))
    await chat.terminate('closed')
    await page.sendMessage({ text: 'Hello?' })
    assert.deepEqual([page.requests.at(-1), page.error?.message], ['POST 409', 'this conversation has ended'])
  })

for (const where of ['embedded', 'in a cluster'] as const)
  test(`${where}: agents of different types share the modelCallConcurrency of their model`, async () => {
    const open: (() => unknown)[] = []
    let most = 0
    await using server = await startModelServer(() => (response, request) => {
      most = Math.max(
        most,
        open.push(() => says('Hi')(response, request)),
      )
    })
    const definitions = ['a', 'b'].map(type =>
      defineAgent({ type, version: '1', model: modelAt(server.url), modelCallConcurrency: 2 }),
    )
    await using fixture = await fixtures[where](definitions)
    const actors = definitions.flatMap(one => ['1', '2', '3'].map(key => fixture.client.actor(one, key)))
    for (const actor of actors) await actor.start({ prompt: 'Hello' })
    for (let left = actors.length; left > 0; left--) {
      await until(() => open.length >= Math.min(2, left) || undefined)
      open.shift()!()
    }
    for (const actor of actors) assert.equal((await actor.output()).text, 'Hi')
    assert.equal(most, 2)
  })

for (const where of ['through the socket', 'in a cluster'] as const)
  test(`${where}: a fork has all messages and files, also when the original is erased`, async () => {
    await using server = await startModelServer(Array(9).fill(says('x '.repeat(150_000))))
    const definition = defineAgent({
      type: 'chat',
      version: '1',
      model: modelAt(server.url),
      historyTokens: 1e6,
      stream: false,
    })
    await using fixture = await fixtures[where]([definition])
    const chat = (key: string) => fixture.client.actor(definition, key)
    const url = `data:image/png;base64,${Buffer.alloc(500_000, 'photo').toString('base64')}`
    const photo = {
      id: 'm',
      role: 'user' as const,
      parts: [{ type: 'file' as const, mediaType: 'image/png', url }],
    }
    const seqs: number[] = []
    for (const message of [photo, '2', '3', '4', '5', '6'])
      seqs.push((await chat('c').ask({ type: 'MESSAGE', message }, { until: 'idle' })).snapshot.seq)
    const messages = await chatMessages(chat('c'))
    await chat('c').fork('early', { atSeq: seqs[1] })
    await chat('c').fork('copy')
    await chat('copy').fork('second')
    for (const key of ['c', 'copy']) await chat(key).erase()
    assert.deepEqual(await chatMessages(chat('early')), messages.slice(0, 4))
    assert.deepEqual(await chatMessages(chat('second')), messages)
    await chat('second').ask({ type: 'MESSAGE', message: '7' }, { until: 'idle' })
    assert.deepEqual(server.prompts[6]?.slice(0, -2), server.prompts[5])
  })
