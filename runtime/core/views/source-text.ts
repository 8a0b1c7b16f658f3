/** Describes a source, for `doctor`, the command line and the console. */

import type { SourceView } from '#actors/contract/system.ts'
import { plural } from '../util/plural.ts'

export function sourceText({ name, stream, state, sequence, lag, problem }: SourceView): string {
  if (state === 'stopped') return `'${name}' is not running, and has read ${stream} up to message ${sequence}`
  if (state === 'waiting')
    return `'${name}' waits for an operator: ${problem}. ${lag === undefined ? 'Its unread messages' : plural(lag, 'message')} would run`
  if (state === 'failing') return `'${name}' keeps failing: ${problem}`
  const unread = lag === undefined ? '' : `, with ${plural(lag, 'unread message')}`
  return `'${name}' ${state === 'paused' ? 'is paused' : `reads ${stream}`}${unread}`
}

export function sourceAdvice({ name, state }: SourceView): string | undefined {
  if (state === 'waiting')
    return `'perdure resume --source ${name}' runs them; --skip leaves them out, and --from SEQUENCE begins at that message`
  if (state === 'failing') return 'it continues by itself once that is repaired'
  return state === 'stopped' ? "if it should run, give every process the option 'sources'" : undefined
}
