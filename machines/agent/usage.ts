/** Token counts. */
import type { LanguageModelUsage } from 'ai'

export function noUsage(): LanguageModelUsage {
  return {
    inputTokens: 0,
    inputTokenDetails: { noCacheTokens: 0, cacheReadTokens: 0, cacheWriteTokens: 0 },
    outputTokens: 0,
    outputTokenDetails: { textTokens: 0, reasoningTokens: 0 },
    totalTokens: 0,
  }
}

export function addUsage(one: LanguageModelUsage, other: LanguageModelUsage): LanguageModelUsage {
  const [a, b] = [one.inputTokenDetails, other.inputTokenDetails]
  const [c, d] = [one.outputTokenDetails, other.outputTokenDetails]
  const inputTokens = plus(one.inputTokens, other.inputTokens)
  const outputTokens = plus(one.outputTokens, other.outputTokens)
  return {
    inputTokens,
    inputTokenDetails: {
      noCacheTokens: plus(a.noCacheTokens, b.noCacheTokens),
      cacheReadTokens: plus(a.cacheReadTokens, b.cacheReadTokens),
      cacheWriteTokens: plus(a.cacheWriteTokens, b.cacheWriteTokens),
    },
    outputTokens,
    outputTokenDetails: {
      textTokens: plus(c.textTokens, d.textTokens),
      reasoningTokens: plus(c.reasoningTokens, d.reasoningTokens),
    },
    totalTokens: inputTokens + outputTokens,
  }
}

/** Providers leave out what they do not count. */
function plus(one: number | undefined, other: number | undefined): number {
  return (one ?? 0) + (other ?? 0)
}
