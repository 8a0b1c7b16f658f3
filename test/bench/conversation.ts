/**
 * The conversation bench: CPU and bytes of a turn while one conversation grows to 2,000 turns and 5 MB. The CPU time includes the
 * AI SDK and the scripted model server, which handle the whole history window of 100,000 tokens at each turn.
 */

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { chatMessages, defineAgent } from '#machines/agent/index.ts'
import { textOf } from '#machines/agent/messages.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import type { Bench } from './bench.ts'
import { round } from './statistics.ts'
import { countLog, cpuUs } from './workflow.ts'

const TURNS = 2_000
const TURNS_A_LINE = 250

let texts = 0
/** Never the same twice, so that differences between states are not smaller than with real text. */
const text = (chars: number) =>
  createHash('shake128', { outputLength: chars / 2 })
    .update(`${texts++}`)
    .digest('hex')

export const conversationBench: Bench = {
  name: 'conversation',
  question: 'what a turn costs as a conversation grows',
  async *run({ directory, progress }) {
    await using server = await startModelServer(() => says(text(2_000)))
    const definition = defineAgent({ type: 'chat', version: '1', model: modelAt(server.url) })
    await using runtime = (await createRuntime({
      actors: [definition],
      path: join(directory, 'data'),
    })) as EmbeddedRuntime
    const { journal } = runtime.shard
    const chat = runtime.actor(definition, 'c')
    const log = countLog(journal)
    for (let turns = TURNS_A_LINE; turns <= TURNS; turns += TURNS_A_LINE) {
      progress(`conversation: to turn ${turns}`)
      const before = { cpuUs: cpuUs(), log: log.bytes, disk: journal.bytes() }
      for (let turn = 0; turn < TURNS_A_LINE; turn++)
        await chat.ask({ type: 'MESSAGE', message: text(500) }, { until: 'idle' })
      const perTurn = (now: number, then: number) => round((now - then) / TURNS_A_LINE / 1_000)
      const costs = {
        cpuMsATurn: perTurn(cpuUs(), before.cpuUs),
        logKbATurn: perTurn(log.bytes, before.log),
        diskKbATurn: perTurn(journal.bytes(), before.disk),
        stateKb: round(journal.read(chat.id)!.record.state.length / 1_000),
      }
      const began = performance.now()
      const messages = await chatMessages(chat)
      const readAllMs = round(performance.now() - began)
      const textMb = round(textOf(messages.flatMap(one => one.parts)).length / 1e6)
      yield { bench: 'conversation', turns, messages: messages.length, textMb, ...costs, readAllMs }
    }
  },
}
