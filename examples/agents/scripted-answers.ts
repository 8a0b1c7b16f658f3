/** What the scripted model answers in the examples. It recognises an agent by its instructions: "You are the <role>." */
import { type Answer, type ChatRequest, callsTools, says, status } from './model-server.js'

type Role = (prompt: string, toolResult: string | undefined) => Answer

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
  librarian: prompt => says(`See ${/^\[(.*?)\]/m.exec(prompt)?.[1] ?? 'nothing'}.`),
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
    roles[roleOf(request)]?.(last('user') ?? '', last('tool')) ?? status(400, {}, 'no script for this agent')
  )
}
