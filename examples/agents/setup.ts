/** The command line that the examples share: where they store their data, and which model they call. */
import { mkdirSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { LanguageModel } from 'ai'
import { modelAt, type Script, slow, startModelServer } from './model-server.js'
import { scriptedAnswer } from './scripted-answers.js'

/** Leaves time to kill an example by hand. */
const ANSWER_MS = 700

interface Setup extends AsyncDisposable {
  readonly model: LanguageModel
  readonly path: string
  readonly port: number
}

export async function setup(
  script: Script = request => slow(ANSWER_MS, scriptedAnswer(request)),
): Promise<Setup> {
  const text = { type: 'string' } as const
  const { values } = parseArgs({ options: { data: text, model: text, 'model-url': text, port: text } })
  const path = values.data ?? mkdtempSync(join(tmpdir(), 'perdure-example-'))
  mkdirSync(path, { recursive: true })
  if (values.data === undefined)
    console.error(`kill -9 ${process.pid} at any time, then continue with --data ${path}`)
  const isScripted = values.model === undefined && values['model-url'] === undefined
  const server = isScripted ? await startModelServer(script) : undefined
  const url = server?.url ?? values['model-url']
  return {
    // For any other provider change this line, for example to `model: anthropic('…')`.
    model: url === undefined ? values.model! : modelAt(url, values.model),
    path,
    port: Number(values.port ?? 3000),
    [Symbol.asyncDispose]: async () => server?.[Symbol.asyncDispose](),
  }
}
