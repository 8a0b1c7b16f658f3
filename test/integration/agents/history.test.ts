/** What the model is sent of a long history: the window, summaries, prompts that are too long, and files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deflateSync } from 'node:zlib'
import { isLoopFinished, tool, type UIMessage, wrapLanguageModel } from 'ai'
import { z } from 'zod'
import { type ChatRequest, callsTools, hangs, says, status } from '#examples/agents/model-server.ts'
import { chatMessages } from '#machines/agent/index.ts'
import { noUsage } from '#machines/agent/state.ts'
import { costOf } from '#machines/agent/tokens.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { until } from '#test/support/until.ts'

const bytesOf = (length: number) => Buffer.alloc(length, `${length} bytes \xff`, 'latin1')
const tooLong = status(400, {}, 'prompt is too long: 250000 tokens > 200000 maximum')
const starts = (messages: ChatRequest['messages']) =>
  messages.map(one => one.content?.slice(0, 12).replace(/\.+$/, ''))
const posted = (id: string, ...parts: object[]) =>
  ({ id, role: 'user', parts: [...parts, { type: 'text', text: id }] }) as UIMessage
const file = (mediaType: string, bytes: Buffer) => ({
  type: 'file',
  mediaType,
  url: `data:${mediaType};base64,${bytes.toString('base64')}`,
})

test('at least 90 % of the bytes of a long conversation repeat the beginning of the request before', async () => {
  await using fixture = await agentFixture(Array(60).fill(says('word '.repeat(80))), () => ({
    historyTokens: 5_000,
  }))
  for (let turn = 0; turn < 60; turn++) await fixture.say(`question ${turn}`)
  const prompts = fixture.server.prompts.map(one => JSON.stringify(one).slice(0, -1))
  const sum = (texts: string[]) => texts.join('').length
  const repeated = prompts.filter((one, index) => prompts[index + 1]?.startsWith(one))
  assert.ok(sum(repeated) / sum(prompts) >= 0.9, `${sum(repeated)} of ${sum(prompts)}`)
  assert.ok(prompts.every(one => one.length < 22_000))
})

test('a summary is made once, also across a crash; an edit goes back to a summary of earlier messages only', async () => {
  const prompts: unknown[] = []
  let hangsOnce = true
  const script = ({ messages }: ChatRequest) => {
    prompts.push(messages.map(one => one.content?.replace(/^Summary.*\n\n|\.+$/g, '')))
    if (messages[0]!.content!.startsWith('Summary') && hangsOnce) {
      hangsOnce = false
      return hangs
    }
    return says('a'.padEnd(20_000, '.'))
  }
  let summaries = 0
  await using fixture = await agentFixture(
    script,
    () => ({
      historyTokens: 22_000,
      summarize: ({ messages, actor }) => {
        summaries++
        const text = `${actor.key}:${JSON.stringify(messages).match(/q\d+/g)}`
        return { text, usage: { ...noUsage(), inputTokens: 1_000 } }
      },
    }),
    { activityWaitMs: 0 },
  )
  for (let turn = 0; turn < 5; turn++) await fixture.say(posted(`q${turn}`))
  await fixture.say(posted('q5'), 'model')
  await until(() => !hangsOnce || undefined)
  await fixture.runtime.crash()
  await fixture.runtime.advance(5_000)
  const { usage } = (await fixture.actor.waitFor('idle')).context
  assert.deepEqual(
    [summaries, usage.inputTokens, prompts.at(-1)],
    [1, 1_060, ['c:q0,q1,q2', 'q3', 'a', 'q4', 'a', 'q5']],
  )
  for (let turn = 6; turn < 12; turn++) await fixture.say(posted(`q${turn}`))
  assert.deepEqual([summaries, (prompts.at(-1) as string[])[0]], [3, 'c:q0,q1,q2,q3,q4,q5,q6,q7,q8'])
  await fixture.actor.ask({ type: 'MESSAGE', message: 'edited', replaces: 'q5' }, { until: 'idle' })
  assert.deepEqual(prompts.at(-1), ['c:q0,q1,q2', 'q3', 'a', 'q4', 'a', 'edited'])
})

test("summarize: true asks the agent's model, in halves if that is too much for it", async () => {
  const asked: string[] = []
  const script = ({ messages }: ChatRequest) => {
    const text = messages.at(-1)!.content!
    if (messages[0]!.role !== 'system')
      return says(text === 'q2' ? messages[0]!.content! : 'a'.padEnd(3_000, '.'))
    return text.length > 2_500 ? tooLong : says(`part ${asked.push(text)}`)
  }
  await using fixture = await agentFixture(script, () => ({ historyTokens: 1_000, summarize: true }))
  for (const id of ['q0', 'q1']) await fixture.say(id)
  const { messages } = await fixture.say('q2')
  assert.match(JSON.stringify(messages.at(-1)), /earlier conversation:\\n\\npart 3"/)
  assert.deepEqual(
    asked.map(one => one.replace(/\s+|\.+|Summary.*/g, '')),
    ['user:user:q0assistant:a', 'user:part1user:', 'user:part2user:q1'],
  )
})

test('after "prompt is too long" the window shrinks; a message or result that is too long by itself costs no history', async () => {
  const answered: unknown[] = []
  const script = ({ messages }: ChatRequest) => {
    if (JSON.stringify(messages).length > 10_000) return tooLong
    answered.push(starts(messages))
    return messages.at(-1)!.content === 'read' ? callsTools(['read', {}]) : says('a'.padEnd(2_000, '.'))
  }
  const read = tool({ inputSchema: z.object({}), execute: () => 'log '.repeat(5_000) })
  await using fixture = await agentFixture(script, () => ({ tools: { read } }))
  await fixture.say('q0')
  assert.match((await fixture.say(posted('log '.repeat(5_000)))).error!.message, /prompt is too long/)
  await fixture.say('read')
  assert.deepEqual(answered.at(-1), ['q0', 'a', 'read', undefined, 'The result i'])
  for (const id of ['q1', 'q2', 'q3', 'q4']) assert.equal((await fixture.say(id)).error, undefined)
  assert.deepEqual(answered.at(-1), ['q2', 'a', 'q3', 'a', 'q4'])
})

test('messages that prepareStep has compacted outlast a crash and moves of the window, in a small state', async () => {
  const script = [...Array(30).fill(callsTools(['read', {}])), says('Done')].with(20, hangs)
  let reads = 0
  const read = tool({ inputSchema: z.object({}), execute: () => `${++reads}`.padEnd(8_000, '.') })
  await using fixture = await agentFixture(
    script,
    () => ({
      tools: { read },
      historyTokens: 20_000,
      stopWhen: isLoopFinished(),
      prepareStep: ({ messages, stepNumber }) => ({
        messages: stepNumber > 2 ? [...messages.slice(0, 5), ...messages.slice(-2)] : [...messages],
      }),
    }),
    { activityWaitMs: 0 },
  )
  await fixture.actor.start({ prompt: 'Go' })
  await until(() => fixture.server.requests[20])
  assert.ok(JSON.stringify((await fixture.actor.getSnapshot())!.context).length < 150_000)
  await fixture.runtime.crash()
  await fixture.runtime.advance(5_000)
  await fixture.actor.output()
  assert.deepEqual(starts(fixture.server.prompts.at(-1)!).filter(Boolean), ['Go', '1', '2', '29'])
})

test('files of megabytes stay out of the state, keep the history in the window, and come back unchanged', async () => {
  const photo = file('image/png', bytesOf(3 << 20))
  const pdf = file('application/pdf', Buffer.concat([Buffer.from('%PDF /Type /Page '), bytesOf(1 << 20)]))
  const scan = tool({
    inputSchema: z.object({}),
    execute: () => new Blob([bytesOf(600_000)], { type: 'image/png' }),
  })
  const script = [says('A cat'), callsTools(['scan', {}]), says('A bill'), says('Both')]
  await using fixture = await agentFixture(script, () => ({ tools: { scan }, fileBytesMax: 4 << 20 }))
  const messages = [posted('photo', photo), posted('pdf', pdf)]
  for (const message of [...messages, messages[1]!]) await fixture.say(message)
  await fixture.runtime.crash()
  assert.ok(JSON.stringify(await fixture.say('And?')).length < 10_000)
  const sent = JSON.stringify(fixture.server.prompts.at(-1))
  assert.deepEqual(
    [fixture.server.prompts.at(-1)!.length, sent.includes(photo.url), sent.includes(pdf.url)],
    [7, true, true],
  )
  const stored = await chatMessages(fixture.actor)
  assert.deepEqual([stored[0], stored[2]], messages)
  assert.match(JSON.stringify(stored[3]), /"output":"data:image\/png;base64,/)
  await assert.rejects(
    fixture.say(posted('huge', file('image/png', Buffer.alloc(5 << 20)))),
    /5242880 bytes.*fileBytesMax/,
  )
})

test('a prompt takes files as bytes, Blobs and URLs, and a stopped question keeps its file', async () => {
  const bytes = bytesOf(600_000)
  const url = `data:image/png;base64,${bytes.toString('base64')}`
  await using fixture = await agentFixture([says('Cats'), hangs, says('A cat')], undefined, {
    activityWaitMs: 0,
  })
  const task = fixture.runtime.actor(fixture.definition, 'task')
  const content = [bytes, new Blob([bytes]) as never, new URL(url)].map(data => ({
    type: 'file' as const,
    mediaType: 'image/png',
    data,
  }))
  await task.start({ prompt: [{ role: 'user', content }] })
  await task.output()
  await fixture.say(
    posted('look', { type: 'file', mediaType: 'image/png', url: new Blob([bytes], { type: 'image/png' }) }),
    'model',
  )
  await until(() => fixture.server.requests[1])
  await fixture.actor.ask({ type: 'STOP' }, { until: 'idle' })
  await fixture.say('Well?')
  assert.deepEqual(
    fixture.server.prompts.map(one => JSON.stringify(one).split(url).length - 1),
    [3, 1, 1],
  )
})

test('a PDF costs by its pages, also when they are in a compressed object stream', () => {
  const pages = (count: number) => '<</Type /Pages>>'.concat('<</Type/Page>>'.repeat(count))
  const pdf = Buffer.concat([
    Buffer.from(`%PDF ${pages(2)} <</Type/ObjStm>>\nstream\r\n`),
    deflateSync(pages(30)),
    Buffer.from('\nendstream'),
  ])
  const { tokens } = costOf([
    { role: 'user', content: [{ type: 'file', mediaType: 'application/pdf', data: pdf }] },
  ])
  assert.equal(tokens, 32 * 1_500)
})

test("a provider's large metadata is kept for prepareStep, outside the state", async () => {
  const providerMetadata = { test: { logprobs: Array(200_000).fill(-0.5) } }
  const counts: unknown[] = []
  const read = tool({ inputSchema: z.object({}), execute: () => 'read' })
  await using fixture = await agentFixture([callsTools(['read', {}]), says('Done')], model => ({
    model: wrapLanguageModel({
      model: model as never,
      middleware: { wrapGenerate: async ({ doGenerate }) => ({ ...(await doGenerate()), providerMetadata }) },
    }),
    tools: { read },
    prepareStep: ({ steps }) => void counts.push(Object(steps[0]?.providerMetadata?.test?.logprobs).length),
  }))
  await fixture.actor.start({ prompt: 'Go' })
  assert.deepEqual([(await fixture.actor.output()).text, counts], ['Done', [undefined, 200_000]])
})

test('a file of megabytes is accepted also if messageBytesMax would allow it within the message', async () => {
  await using fixture = await agentFixture([says('A cat')], () => ({ messageBytesMax: 8 << 20 }))
  const { messages } = await fixture.say(posted('photo', file('image/png', bytesOf(2 << 20))))
  assert.match(JSON.stringify(messages.at(-1)), /A cat/)
})

for (const [place, answerChars] of [
  ['state', 2_000],
  ['pages', 20_000],
] as const)
  test(`after an edit in the ${place} that no stored window precedes, the summary begins with the first message`, async () => {
    let firstSent = ''
    await using fixture = await agentFixture(
      ({ messages }) => {
        firstSent = messages[0]!.content!
        return says('a'.padEnd(answerChars, '.'))
      },
      () => ({
        historyTokens: answerChars * 0.6,
        summarize: ({ messages }) => `${JSON.stringify(messages).match(/q\d+/g)}`,
      }),
    )
    for (let turn = 0; turn < 8; turn++) await fixture.say(posted(`q${turn}`))
    const message = 'edited'.padEnd(answerChars * 2, '.')
    await fixture.actor.ask({ type: 'MESSAGE', message, replaces: 'q1' }, { until: 'idle' })
    assert.match(firstSent, /^Summary.*\n\nq0$/)
  })
