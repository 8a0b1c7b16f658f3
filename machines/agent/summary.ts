/** The setting `summarize`: replaces the messages that leave the window by a summary. */
import { generateText, InvalidArgumentError, type LanguageModelUsage, type ModelMessage } from 'ai'
import { isPromptTooLong } from './model-error.js'
import type { Settings } from './settings.js'
import type { AgentScope } from './types.js'

const INSTRUCTIONS =
  'Summarize this conversation for the assistant that continues it. Keep the goals, decisions, facts, names, ids, results of ' +
  'tools and open questions, and everything that an earlier summary holds. Use at most 1,000 words. Reply with the summary only.'

/** A transcript that is refused at this length is not split further. */
const SPLIT_CHARS_MIN = 2_000

/**
 * @param messages those that leave the window, after the summary so far
 * @param count gets the tokens of each model call
 */
export async function summaryOf(
  settings: Settings,
  options: AgentScope & { readonly messages: ModelMessage[]; readonly abortSignal: AbortSignal },
  count: (usage: LanguageModelUsage) => void,
): Promise<string> {
  const { summarize, model, headers, messageBytesMax } = settings
  const { messages, abortSignal } = options
  const ask = async (prompt: string): Promise<string> => {
    try {
      const result = await generateText({
        model,
        headers,
        instructions: INSTRUCTIONS,
        prompt,
        abortSignal,
        maxRetries: 0,
      })
      count(result.usage)
      if (result.text === '' || result.finishReason === 'interrupted')
        throw new Error('the model returned no complete summary')
      return result.text
    } catch (error) {
      if (!isPromptTooLong(error) || prompt.length < SPLIT_CHARS_MIN) throw error
      const half = Math.floor(prompt.length / 2)
      const halves = [prompt.slice(0, half), prompt.slice(half)].map(one => one.toWellFormed())
      return `${await ask(halves[0]!)}\n\n${await ask(halves[1]!)}`
    }
  }
  const result = await (typeof summarize === 'function'
    ? summarize({ ...options, model })
    : ask(transcriptOf(messages)))
  const { text, usage } = typeof result === 'string' ? { text: result, usage: undefined } : { ...result }
  if (usage !== undefined) count(usage)
  if (typeof text !== 'string') throw invalid(`expected a string or { text }, found ${typeof result}`)
  const [bytes, bytesMax] = [Buffer.byteLength(text), Math.floor(messageBytesMax / 4)]
  if (bytes > bytesMax)
    throw invalid(
      `the summary has ${bytes} bytes, at most ${bytesMax} are allowed (a quarter of messageBytesMax)`,
    )
  return text
}

function invalid(message: string): Error {
  return new InvalidArgumentError({ parameter: 'summarize', value: undefined, message })
}

/** As text, since providers refuse tool calls without their tools, and reasoning without its context. */
function transcriptOf(messages: readonly ModelMessage[]): string {
  const lines = messages.map(
    ({ role, content }) =>
      `${role}: ${typeof content === 'string' ? content : content.flatMap(linesOf).join('\n')}`,
  )
  return lines.join('\n\n')
}

function linesOf(part: { readonly type: string }): string[] {
  const { type, text, toolName, input, output, filename, mediaType } = Object(part)
  if (type === 'text') return [text]
  if (type === 'tool-call') return [`[call of ${toolName}] ${JSON.stringify(input)}`]
  if (type !== 'tool-result')
    return /^(file|image)/.test(type) ? [`[file ${filename ?? mediaType ?? ''}]`] : []
  const lines =
    output.type === 'content' ? output.value.flatMap(linesOf) : [JSON.stringify(output.value ?? output)]
  return [`[result of ${toolName}] ${lines.join('\n')}`]
}
