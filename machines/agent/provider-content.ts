/**
 * Finds the parts that a provider adds to a response, and that tell a browser of private calls: the results of a
 * private search, which the SDK repeats as sources, and the provider's summary of the conversation.
 */
import type { Block } from './live-text.ts'
import { isProviderSummary, type Part, recordOf } from './messages.ts'
import { isPrivateName, type Privacy, UNNAMED_SEARCH } from './private-view.ts'

type Source = Extract<Part, { type: `source-${string}` }>

/** A summary can repeat both the reasoning and the private calls. */
function hidesSummaries({ sendReasoning, privateTools }: Privacy): boolean {
  return !sendReasoning || privateTools !== undefined
}

export function isSource<Item extends { type: string }>(item: Item): item is Item & Source {
  return item.type.startsWith('source-')
}

/** Whether a live block is kept from the browser. Only the recorded step shows whether the model cites a source. */
export function isHiddenWhileLive({ isSummary, chunk }: Block, options: Privacy): boolean {
  if (chunk !== undefined && isSource(chunk)) return options.privateTools !== undefined
  return hidesSummaries(options) && (isSummary === true || isProviderSummary(Object(chunk)))
}

/** Returns the parts of one stored step without those that the browser must not get. */
export function withoutPrivateProviderContent(step: readonly Part[], options: Privacy): Part[] {
  // A person's message is shown whole, whatever metadata its parts have.
  if (!hidesSummaries(options) || step[0]?.type !== 'step-start') return [...step]
  const results = recordOf(step)?.results ?? []
  return step.filter((part, index) => {
    if (!isSource(part)) return !isProviderSummary(part as { providerMetadata?: object })
    // The sources of a search follow its result. `before` does not count the part `step-start`.
    const search = results.findLast(result => result.before < index)?.toolName ?? UNNAMED_SEARCH
    return !isPrivateName(search, options.privateTools) || isCited(part, step)
  })
}

function isCited(source: Source, step: readonly Part[]): boolean {
  const cited = step.flatMap(part => (part.type === 'text' && part.citations) || [])
  const name = source.type === 'source-url' ? source.url : source.title
  return cited.some(({ source }) => name === (source.sourceType === 'url' ? source.url : source.title))
}
