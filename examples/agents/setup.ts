/** The command line that the examples share: where they store their data, and which model they call. */
import { mkdirSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { LanguageModel } from 'ai'
import { modelAt, type Script, slow, startModelServer } from './model-server.ts'
import { scriptedAnswer } from './scripted-answers.ts'

/** Leaves time to kill an example by hand. */
const ANSWER_MS = 700

/** Each reads its key from its usual environment variable. Any other provider of the AI SDK can be added here. */
const PROVIDERS = new Map<string, (id: string) => Promise<LanguageModel>>([
  ['anthropic', async id => (await import('@ai-sdk/anthropic')).anthropic(id)],
  ['openai', async id => (await import('@ai-sdk/openai')).openai(id)],
  ['google', async id => (await import('@ai-sdk/google')).google(id)],
])

interface Setup extends AsyncDisposable {
  readonly model: LanguageModel
  readonly path: string
  readonly port: number
  /** The arguments that are no options. */
  readonly positionals: readonly string[]
}

export async function setup(
  script: Script = request => slow(ANSWER_MS, scriptedAnswer(request)),
): Promise<Setup> {
  const text = { type: 'string' } as const
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { data: text, model: text, 'model-url': text, port: text },
  })
  const path = values.data ?? mkdtempSync(join(tmpdir(), 'perdure-example-'))
  mkdirSync(path, { recursive: true })
  console.error(`kill -9 ${process.pid} at any time, then continue with --data ${path}`)
  const name =
    values.model ?? (values['model-url'] === undefined ? process.env.MODEL || undefined : undefined)
  const isScripted = name === undefined && values['model-url'] === undefined
  const server = isScripted ? await startModelServer(script) : undefined
  const url = server?.url ?? values['model-url']
  return {
    model: url === undefined ? await modelNamed(name!) : modelAt(url, name),
    path,
    port: Number(values.port ?? 3000),
    positionals,
    [Symbol.asyncDispose]: async () => server?.[Symbol.asyncDispose](),
  }
}

/** `anthropic:claude-sonnet-4-5` uses the provider's own package, and `anthropic/claude-sonnet-4.5` the AI SDK's gateway. */
async function modelNamed(name: string): Promise<LanguageModel> {
  if (/^[\w-]+\/./.test(name)) return name
  const [, provider = '', id = ''] = /^(\w+):(.+)/.exec(name) ?? []
  const load = PROVIDERS.get(provider)
  if (load !== undefined) return load(id)
  const expected = [...PROVIDERS.keys()].map(provider => `${provider}:<model>`).join(', ')
  throw new Error(`MODEL: expected one of ${expected}, found '${name}'`)
}
