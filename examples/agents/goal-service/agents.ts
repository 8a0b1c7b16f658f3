/** The four kinds of agents that work on goals, each with a tool of its own. */
import { Script } from 'node:vm'
import { type LanguageModel, type ToolSet, tool } from 'ai'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import type { Search } from '../manual-index.ts'
import { sectionsOf } from '../manual-pages.ts'

export const AGENT_TYPES = ['research', 'code', 'analysis', 'document'] as const
type AgentType = (typeof AGENT_TYPES)[number]
export type GoalAgents = Readonly<Record<AgentType, ReturnType<typeof defineAgent<ToolSet>>>>

const checkSyntax = tool({
  description: 'Compiles a JavaScript script without running it',
  inputSchema: z.object({ code: z.string() }),
  // The model is told the message of a SyntaxError.
  execute: ({ code }) => new Script(code) && 'valid',
})

const statistics = tool({
  description: 'Gives count, mean, minimum and maximum of numbers',
  inputSchema: z.object({ values: z.array(z.number()).min(1).max(10_000) }),
  execute: ({ values }) => ({
    count: values.length,
    mean: values.reduce((sum, value) => sum + value) / values.length,
    min: Math.min(...values),
    max: Math.max(...values),
  }),
})

const outline = tool({
  description: 'Lists the headings of a Markdown text',
  inputSchema: z.object({ markdown: z.string() }),
  execute: ({ markdown }) => sectionsOf(markdown).flatMap(({ heading }) => heading || []),
})

export function goalAgents(model: LanguageModel, searchManual: Search): GoalAgents {
  const create = (type: AgentType, task: string, tools: ToolSet) =>
    defineAgent({
      type,
      version: '1',
      model,
      tools,
      instructions: `You are the ${type} agent. ${task}`,
      tokenBudget: 200_000,
    })
  const search = tool({
    description: "Searches Perdure's manual",
    inputSchema: z.object({ query: z.string() }),
    execute: ({ query }) => searchManual(query),
  })
  return {
    research: create('research', 'Search before you answer, and name your sources.', { search }),
    code: create('code', 'Write or review JavaScript, and check its syntax.', { checkSyntax }),
    analysis: create('analysis', 'Explain the data. Use the tool for all arithmetic.', { statistics }),
    document: create('document', 'Write or restructure documents in Markdown.', { outline }),
  }
}
