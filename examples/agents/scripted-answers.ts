/** What the scripted model answers in the examples. It recognizes an agent by its instructions: "You are the <role>." */
import { type Answer, type ChatRequest, callsTools, says, status } from './model-server.ts'

type Role = (prompt: string, toolResult: string | undefined, request: ChatRequest) => Answer

const json = (value: object): Answer => says(JSON.stringify(value))
const numbersIn = (text: string): number[] => (text.match(/\d+(\.\d+)?/g) ?? []).map(Number)
const parametersIn = (prompt: string): Record<string, unknown> =>
  JSON.parse(prompt.split('\nParameters: ').at(-1)!)

/** Calls the tool, then repeats its result. */
const usesTool =
  (name: string, input: (prompt: string) => object): Role =>
  (prompt, result) =>
    result === undefined ? callsTools([name, input(prompt)]) : says(`${name}: ${result}`)

const roles: Readonly<Record<string, Role>> = {
  'research agent': usesTool('search', prompt => ({ query: prompt.split('\n')[0] })),
  'code agent': usesTool('checkSyntax', prompt => ({ code: parametersIn(prompt).code ?? '' })),
  'analysis agent': usesTool('statistics', prompt => ({ values: parametersIn(prompt).values ?? [0] })),
  'document agent': usesTool('outline', prompt => ({ markdown: parametersIn(prompt).markdown ?? '' })),
  librarian: (query, result) => {
    if (result === undefined) return callsTools(['search', { query }])
    const [best] = JSON.parse(result)
    return says(best === undefined ? 'I have found nothing.' : `See ${best.source}.`)
  },
  editor: (_, result, { messages }) =>
    result === undefined
      ? callsTools(
          ['research', { prompt: 'What are schedules for?' }],
          ['research', { prompt: 'What are queues for?' }],
        )
      : says(messages.flatMap(message => (message.role === 'tool' ? message.content : [])).join('\n')),
  'manual reader': (prompt, result) => {
    if (result === undefined) return callsTools(['listPages', {}])
    const text: string = JSON.parse(result)[0].text
    const page = text.split('\n').find(line => line.endsWith(`/${prompt.split(' ')[2]}.md`))
    return page === undefined
      ? says(
          `${text
            .split(/\n\n|\.\s/, 2)
            .join(': ')
            .slice(2)}.`,
        )
      : callsTools(['readPage', { page }])
  },
  clerk: (prompt, result, { messages, tools = [] }) => {
    if (messages.at(-1)?.role === 'tool') return says(`Done: ${result}`)
    const [, address] = /send it to (.+)\./.exec(prompt) ?? []
    const name = address === undefined ? 'CANCEL' : 'CHANGE_ADDRESS'
    const offered = tools.map(tool => tool.function.name)
    return offered.includes(name)
      ? callsTools([name, { address }])
      : says(`Too late. I can only offer: ${offered}`)
  },
  'support agent': (prompt, _, { messages }) => {
    const ids = prompt.match(/o-\d+/g) ?? []
    const callFor = (name: string, orders: string[]) =>
      callsTools(...orders.map(order => [name, { order }] as const))
    if (ids.length === 0) return says('I am glad to help with any order.')
    if (messages.at(-1)?.role === 'user') return callFor('findOrder', ids)
    const results = messages
      .slice(messages.findLastIndex(({ role }) => role !== 'tool') + 1)
      .map(({ content }) => content)
    const lost = ids.filter((_, index) => results[index]?.includes('"lost"'))
    return lost.length > 0 ? callFor('refund', lost) : says(results.join(' '))
  },
  'risk assessor': prompt => json({ risk: /delete/i.test(prompt) ? 'high' : 'low' }),
  operator: prompt => says(`Runbook for: ${prompt}`),
  researcher: () => says('Three competitors sell tea online.'),
  analyst: () => says('Shipping is the largest cost.'),
  planner: () => says('Start in one city.'),
  coordinator: prompt => says(prompt.split('\n').slice(1).join(' ')),
  'risk manager': prompt => json({ risk: Math.min(1, numbersIn(prompt).at(-1)! * 10) }),
  router: prompt => json({ desk: /charged|invoice/.test(prompt) ? 'billing' : 'technical' }),
  'billing desk': () => says('The second charge will be refunded.'),
  'technical desk': () => says('Please update the app.'),
  copywriter: prompt =>
    says(
      prompt.includes('Use the word')
        ? 'Good tea, every day.'
        : prompt.includes('Shorten')
          ? 'Good leaves, every day.'
          : 'The finest leaves from the highest gardens, delivered to your door every day.',
    ),
  summarizer: prompt => says(`Summary of ${prompt}`),
  reviewer: prompt => says(`Approved: ${prompt}`),
  'travel agent': prompt => says(`Planned: ${prompt.split('\n').join(' + ')}`),
}

export function roleOf({ messages }: ChatRequest): string {
  return /^You are the (.+?)\./.exec(messages[0]?.content ?? '')?.[1] ?? ''
}

export function scriptedAnswer(request: ChatRequest): Answer {
  const last = (role: string) =>
    request.messages.findLast(message => message.role === role)?.content ?? undefined
  return (
    roles[roleOf(request)]?.(last('user') ?? '', last('tool'), request) ??
    status(400, {}, 'no script for this agent')
  )
}
