/** An agent on a virtual clock with a scripted model, and a reader of its streams. */
import assert from 'node:assert/strict'
import {
  type LanguageModel,
  type OutputInterface,
  readUIMessageStream,
  type ToolSet,
  type UIMessage,
  type UIMessageChunk,
} from 'ai'
import { limits } from '#actors/limits/limits.ts'
import { modelAt, type Script, startModelServer } from '#examples/agents/model-server.ts'
import { type AgentSettings, defineAgent } from '#machines/agent/index.ts'
import { asJson, textOf } from '#machines/agent/messages.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { AnyDefinition, RuntimeOptions } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { TIMEOUT_MS } from './timeouts.ts'
import { until } from './until.ts'

export type TestSettings = Omit<AgentSettings<ToolSet, OutputInterface>, 'type' | 'model'>

/** The options of a page that may see and answer everything. */
export const SHOW_ALL = { sendReasoning: true, privateTools: [] } as const

/** On disposal, checks that a replay of every actor gives the stored state. */
export async function agentFixture(
  script: Script,
  settings: (model: LanguageModel, url: string) => TestSettings & { model?: LanguageModel } = () => ({}),
  {
    others = [] as AnyDefinition[],
    activityWaitMs = TIMEOUT_MS,
    logger = undefined as RuntimeOptions['logger'],
  } = {},
) {
  const server = await startModelServer(script)
  const model = modelAt(server.url)
  const definition = defineAgent({ type: 'clerk', version: '1', model, ...settings(model, server.url) })
  const actors = [definition, ...others]
  const runtime = new VirtualTimeRuntime({ actors, activityWaitMs, logger, limits: { digestEvery: 1 } })
  const actor = runtime.actor(definition, 'c')
  return {
    server,
    runtime,
    definition,
    actor,
    say: async (message: string | UIMessage, state = 'idle') =>
      (await actor.ask({ type: 'MESSAGE', message }, { until: state })).snapshot.context,
    async [Symbol.asyncDispose]() {
      await runtime.engine.shard.host.whenIdle()
      const { differences } = verifyJournal(runtime.engine.shard.journal, new Bindings(actors), limits)
      await runtime.stop()
      await server[Symbol.asyncDispose]()
      assert.deepEqual(differences, [])
    },
  }
}

/** Builds the message from a stream with the code that `useChat` uses. */
export class StreamReader {
  readonly chunks: UIMessageChunk[] = []
  /** The message at the end of the stream. */
  readonly message: Promise<UIMessage | null>
  #text = ''

  constructor(source: ReadableStream<UIMessageChunk>) {
    const noting = new TransformStream<UIMessageChunk, UIMessageChunk>({
      transform: (chunk, out) => {
        this.chunks.push(chunk)
        out.enqueue(chunk)
      },
    })
    this.message = this.#read(source.pipeThrough(noting))
  }

  async shows(text: string): Promise<void> {
    await until(
      () => this.#text === text || undefined,
      () => JSON.stringify(this.chunks),
    )
  }

  async #read(stream: ReadableStream<UIMessageChunk>): Promise<UIMessage | null> {
    let message: UIMessage | undefined
    for await (message of readUIMessageStream({ stream })) this.#text = textOf(message.parts)
    return asJson(message) as UIMessage | null
  }
}

/** For `says`: the stream halts after that many words, until `resume` is called. */
export function haltAfter(words: number): ((index: number) => unknown) & { resume(): void } {
  let resume = () => {}
  const resumed = new Promise<void>(resolve => {
    resume = resolve
  })
  return Object.assign((index: number) => index === words && resumed, { resume })
}
