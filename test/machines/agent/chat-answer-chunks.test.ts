/** The chunks of an answer, read by the AI SDK. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { UIMessageChunk } from 'ai'
import * as fc from 'fast-check'
import { AnswerChunks } from '#machines/agent/answer-chunks.ts'
import { type Block, LIVE_TEXT } from '#machines/agent/live-text.ts'
import { StreamReader } from '#test/support/agent-fixture.ts'

const deltas = fc.array(
  fc.record({
    type: fc.constantFrom('text', 'text', 'reasoning'),
    text: fc.constantFrom('a', 'aa', 'b'),
    delivery: fc.constantFrom('delta', 'delta', 'whole', 'lost'),
    isRead: fc.boolean(),
  }),
  { minLength: 1, maxLength: 6 },
)

test('the message is that of the last attempt, whichever live events are lost or read late', async () => {
  await fc.assert(
    fc.property(fc.array(deltas, { minLength: 1, maxLength: 3 }), async attempts => {
      const answer = new AnswerChunks('a', { sendReasoning: true, privateTools: undefined })
      const chunks: UIMessageChunk[] = []
      let blocks: Block[] = []
      for (const [attempt, events] of attempts.entries()) {
        blocks = []
        for (const [before, { type, text, delivery, isRead }] of events.entries()) {
          if (blocks.at(-1)?.type !== type) blocks.push({ type, text: '' })
          blocks.at(-1)!.text += text
          const head = { type: LIVE_TEXT, step: 'a/0', attempt: `${attempt}`, count: before + 1 } as const
          if (delivery === 'whole') answer.receive({ ...head, blocks: structuredClone(blocks) })
          if (delivery === 'delta')
            answer.receive({ ...head, index: blocks.length - 1, delta: { type, text } })
          if (isRead) chunks.push(...answer.live())
        }
      }
      chunks.push(...answer.step(blocks as never))
      const message = await new StreamReader(ReadableStream.from(chunks)).message
      const parts = message!.parts.slice(1) as Block[]
      assert.deepEqual(
        parts.map(({ type, text }) => ({ type, text })),
        blocks,
      )
      if (attempts.length === 1) assert.ok(chunks.every(one => one.type !== 'reset-step'))
    }),
  )
})
