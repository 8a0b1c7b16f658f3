/** The example's support agent with OpenAI's package. Its model and its shop's refunds are paths of a test's server. */
import { createOpenAI } from '@ai-sdk/openai'
import { defineSupport } from '#examples/agents/support/machine.ts'
import { createRuntime } from '#runtime/index.ts'

export const COMPLAINT = { type: 'MESSAGE', text: 'Where are o-1 and o-2?' } as const
export const THANKS = { type: 'MESSAGE', text: 'Thank you!' } as const

export const supportAt = (baseURL: string) =>
  defineSupport(createOpenAI({ baseURL, apiKey: 'test' }).chat('gpt-4.1'), {
    findOrder: async (_, id) => ({ id, cents: 8_000, status: id === 'o-2' ? 'shipped' : 'lost' }),
    async refund(_, key) {
      await (await fetch(`${baseURL}/refund`, { method: 'POST', body: JSON.stringify(key) })).text()
    },
  })

if (process.argv[1] === import.meta.filename) {
  const [path = '', url = ''] = process.argv.slice(2)
  await createRuntime({ actors: [supportAt(url)], path })
  console.log('ready')
}
