/**
 * Tells whether running code is the disposal of a `using` declaration, which is clean-up like a `finally` block.
 *
 * V8 gives a disposal no position of its own: the stack shows its generator at the last expression of the block,
 * whether or not that expression has run. So a disposal is recognized by the function that the generator has called
 * there.
 */
import type { GeneratorSource } from './generator-source.ts'
import { runningCopy } from './own-generators.ts'
import { WorkflowMistake } from './steps.ts'
import { contains } from './try-statements.ts'

/** The functions by which `yield*` resumes another generator. */
const RESUMING = /^(next|watchedNext|throw|return)$/

/**
 * @param tool the tool that the code has called, such as `emit`
 * @param offset where the innermost generator runs
 * @param calls the calls from that generator to the tool, outermost first
 * @throws WorkflowMistake if that cannot be told
 */
export function isDisposing(
  tool: string,
  { source, offset }: { readonly source: GeneratorSource; readonly offset: number },
  calls: readonly NodeJS.CallSite[],
): boolean {
  if (calls.some(isDisposer)) return true
  if (!source.usingScopes.some(scope => contains(scope, offset))) return false
  const callee = calls[0]?.getFunctionName()?.split('.').at(-1) ?? ''
  if (RESUMING.test(callee)) return false
  // A `yield*` calls no other function by itself.
  const word = source.wordAt(offset)
  if (word === 'yield') return true
  if (callee === word || callee === tool) return false
  // The scheduler reads this at the end of the turn, so the mistake is reported even if the code catches it.
  runningCopy.mistake = new WorkflowMistake(
    `stopped code has called ${tool} within the block of a using declaration, and Perdure cannot tell whether that is the disposal: ` +
      'write the disposal as a method, [Symbol.dispose]() { … }, and call other functions by their own names, or use try and finally',
  )
  throw runningCopy.mistake
}

function isDisposer(call: NodeJS.CallSite): boolean {
  const name = call.getFunctionName()
  return name === '[Symbol.dispose]' || (name === 'dispose' && call.getTypeName() === 'DisposableStack')
}
