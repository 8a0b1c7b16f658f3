/** `perdure/agents`: an agent of the AI SDK as a persistent actor. No other export loads `ai`. */
export { agent } from './agent.js'
export { type ChatStreamOptions, chatMessages, chatStream } from './chat.js'
export { type EventTool, eventTools } from './event-tools.js'
export type { AgentContext, AgentEvent, AgentInput, AgentLogic, AgentOutput, AgentSettings } from './types.js'
