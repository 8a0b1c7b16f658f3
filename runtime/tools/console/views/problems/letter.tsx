/** Shows what a dead letter holds, so that the letters of one actor can be told apart. */
import type { DeadLetterView } from '#actors/contract/views.ts'
import { useQuery } from '../../api/queries.ts'
import { Loaded } from '../../ui/states.tsx'
import { Text } from '../../ui/text.tsx'
import { Json, valueText } from '../../ui/values.tsx'

/** A dialog lists at most this many letters, because each takes a request. */
export const LETTERS_SHOWN_MAX = 20
const LINE_CHARS_MAX = 120

/** A letter never changes, so it is read once. The previous letter stays meanwhile, so that nothing below it moves. */
function useLetter(id: string) {
  return useQuery('deadLetter', { id }, { everyMs: false, isFixed: true, keepsPrevious: true })
}

/** Returns the letter's event, or else its input, or else the whole command. */
function contentOf({ command }: DeadLetterView): [name: string, value: unknown] {
  const { event, input } = command as { readonly event?: unknown; readonly input?: unknown }
  if (event !== undefined) return ['event', event]
  return input === undefined ? ['command', command] : ['input', input]
}

export function Letter({ id }: { id: string }) {
  return (
    <Loaded query={useLetter(id)}>
      {letter =>
        letter === undefined ? (
          <p class="muted">This dead letter was retried or dropped meanwhile.</p>
        ) : (
          <Json value={Object.fromEntries([contentOf(letter)])} />
        )
      }
    </Loaded>
  )
}

/** Shows a letter in one line, which has its height before the letter is loaded. */
export function LetterLine({ id }: { id: string }) {
  const { data } = useLetter(id)
  // The type of the event is the same for all letters of a problem, so the line begins with the fields that differ.
  const [name, value] = data === undefined ? [] : contentOf(data)
  const { type, ...fields } = (name === 'event' ? value : {}) as { readonly type?: string }
  const text = Object.keys(fields).length > 0 ? valueText(fields) : (type ?? (data ? valueText(value) : '…'))
  return (
    <span class="letter-line mono small muted">
      <Text>{text.length > LINE_CHARS_MAX ? `${text.slice(0, LINE_CHARS_MAX)}…` : text}</Text>
    </span>
  )
}
