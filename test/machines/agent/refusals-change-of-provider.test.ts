/** A conversation goes on with another provider, and after its signatures have become invalid. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type ToolSet, tool, type UIMessage } from 'ai'
import { z } from 'zod'
import { startModelServer, status } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { assertReplays, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'
import { FORMATS, type Item } from '#test/support/provider-formats.ts'

type Provider = keyof typeof FORMATS
const PROVIDERS = ['openai', 'anthropic', 'google'] as const
const read = tool({ inputSchema: z.object({}), execute: async () => 'a parcel' })

/** How providers refuse what their packages make of another provider's search. Anthropic's package throws instead. */
const FOREIGN_CALLS: Partial<Record<Provider, [RegExp, number, string]>> = {
  openai: [/"item_reference","id":"s"/, 404, "Item with id 's' not found."],
  google: [
    /"functionCall":\{"id":"\w+","name":"web_search"/,
    400,
    'Each function call needs a function response.',
  ],
}

/** A chat whose provider the test can change. The provider refuses the requests that match `refused`. */
async function startChat(t: TestContext, first: Provider, chooser = 'prepareCall') {
  const state = { provider: first, next: [] as Item[][], refused: undefined as [RegExp, string] | undefined }
  const requests: string[] = []
  const server = await startModelServer(request => {
    const id = `${requests.push(JSON.stringify(request))}`
    if (state.refused?.[0].test(requests.at(-1)!)) return status(400, {}, state.refused[1])
    const foreign = FOREIGN_CALLS[state.provider]
    if (foreign?.[0].test(requests.at(-1)!)) return status(foreign[1], {}, foreign[2])
    const items: Item[] = [
      { type: 'reasoning', id: `r${id}`, text: 'hm' },
      ...(state.next.shift() ?? [{ type: 'text', id: `t${id}`, text: 'Hello' }]),
    ]
    return response => response.end(JSON.stringify(FORMATS[state.provider].response(items, id).body))
  })
  t.after(() => server[Symbol.asyncDispose]())
  const present = () => ({
    model: FORMATS[state.provider].model(server.url),
    tools: { ...FORMATS[state.provider].tools, read } as ToolSet,
  })
  const agent = defineAgent({
    type: 'agent',
    version: '1',
    ...present(),
    stream: false,
    onWarning() {},
    prepareCall: settings => (chooser === 'prepareCall' ? { ...settings, ...present() } : settings),
    prepareStep: () => (chooser === 'prepareStep' ? { model: present().model } : undefined),
  })
  const logger = listeningLogger()
  const rt = await engineFixture([agent], {}, logger)
  t.after(() => rt.stop())
  /** Returns the number of requests that the answer has taken. */
  async function say(message: string | UIMessage): Promise<number> {
    const before = requests.length
    const { snapshot } = await rt.actor(agent, 'c').ask({ type: 'MESSAGE', message }, { until: 'idle' })
    assert.equal(snapshot.context.error, undefined)
    assertReplays(rt)
    return requests.length - before
  }
  return { state, requests, say, logged: logger.logged }
}

for (const from of PROVIDERS)
  for (const to of PROVIDERS.filter(name => name !== from))
    test(`a chat that has searched with ${from} goes on with ${to}`, async t => {
      const { state, requests, say } = await startChat(t, from)
      state.next.push([
        { type: 'search', id: 's' },
        { type: 'found', id: 's' },
        { type: 'call', id: 'c', name: 'read', input: {} },
      ])
      await say('Why is it late?')
      state.provider = to
      await say('For how long?')
      assert.ok((await say('Thanks')) <= 2)
      assert.match(requests.at(-1)!, /Why is it late.*a parcel.*llo.*For how long.*Thanks/)
    })

for (const chooser of ['prepareCall', 'prepareStep'])
  test(`a provider from ${chooser} does not get the call ids that it refuses`, async t => {
    const { state, requests, say, logged } = await startChat(t, 'openai', chooser)
    state.next.push([{ type: 'call', id: 'functions.read:0', name: 'read', input: {} }])
    await say('A')
    state.provider = 'anthropic'
    state.refused = [/functions.read.0/, "tool_use.id: String should match pattern '^[a-zA-Z0-9_-]+$'"]
    assert.deepEqual([await say('B'), await say('C')], [2, 2])
    assert.match(requests.at(-1)!, /"tool_use_id":"call_[0-9a-f]{32}"/)
    assert.match(logged.join(), /^the provider has refused the ids or signatures of earlier items/)
  })

test('a file that was uploaded to the earlier provider is left out', async t => {
  const { state, requests, say } = await startChat(t, 'openai')
  const file = {
    mediaType: 'application/pdf',
    url: 'https://example.com/a.pdf',
    providerReference: { openai: 'file-1' },
  }
  await say({ id: 'm1', role: 'user', parts: [{ type: 'file', ...file }] })
  state.provider = 'anthropic'
  assert.equal(await say('What does it say?'), 1)
  assert.match(requests.at(-1)!, /A file was attached here/)
})

for (const [provider, message] of [
  ['anthropic', 'messages.1.content.0: Invalid `signature` in `thinking` block'],
  ['google', 'Corrupted thought signature.'],
] as const)
  test(`a chat goes on after ${provider} has refused its old signatures`, async t => {
    const { state, requests, say } = await startChat(t, provider)
    state.next.push([{ type: 'call', id: 'c', name: 'read', input: {} }])
    await say('A')
    state.refused = [/signed (r1|r2|t2|c)"/, message]
    assert.deepEqual([await say('B'), await say('C')], [2, 2])
    assert.match(requests.at(-1)!, /a parcel.*signed r4/)
  })
