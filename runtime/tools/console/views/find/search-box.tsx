/** The box for a key's beginning and conditions on attributes. It completes the word that is being typed. */
import { useEffect, useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { addressOf } from '#actors/model/address.ts'
import { call } from '../../api/client.ts'
import { useLoaded } from '../../api/queries.ts'
import { href, navigate, parameters, setParameters } from '../../links.ts'
import { Icon } from '../../ui/icon.tsx'
import { Text } from '../../ui/text.tsx'
import { quoted, type Word, wordsOf } from './search.ts'

const TYPING_MS = 200
/** Bounds of the requests for one word. */
const TYPES_MAX = 8
const ATTRIBUTES_MAX = 6
const SHOWN_MAX = 10

interface Completion {
  readonly text: string
  readonly kind: string
  /** The actor's address, if the completion is a key. Choosing such a completion opens the actor. */
  readonly address?: string
}

/**
 * The search box with its list of completions.
 * @param types those whose keys and attributes are offered
 */
export function SearchBox({ types }: { types: readonly string[] }) {
  // `text` is what the box shows, and `applied` is the search in the link, which follows once the typing pauses.
  const applied = parameters.value.get('q') ?? ''
  const [text, setText] = useState(applied)
  const [isOpen, setOpen] = useState(false)
  // The index of the highlighted completion, or -1 if none is highlighted.
  const [active, setActive] = useState(-1)
  const typing = useRef<number | undefined>(undefined)
  const id = useId()
  const sent = useRef(applied)
  // `sent` is the text that this box last wrote to the link. Any other text comes from a link or the browser's history,
  // and only such a text replaces what is being typed.
  useEffect(() => {
    if (applied !== sent.current) setText(applied)
    sent.current = applied
  }, [applied])
  useLayoutEffect(() => {
    // On a phone the focus would cover the results with the keyboard.
    if (matchMedia('(pointer: fine)').matches) document.getElementById('search')!.focus()
    return () => clearTimeout(typing.current)
  }, [])
  const word = lastWord(applied)
  const query = useLoaded(['completions', types, word], signal => completionsOf(word, types, signal), {
    enabled: isOpen,
    everyMs: 30_000,
    keepsPrevious: true,
  })
  const isCurrent = text === applied && !query.isPrevious
  const shown = isOpen ? (query.data ?? []) : []
  const change = (q: string, delayMs: number) => {
    setText(q)
    setActive(-1)
    clearTimeout(typing.current)
    typing.current = window.setTimeout(() => {
      sent.current = q
      setParameters({ q, after: undefined })
    }, delayMs)
  }
  const choose = ({ text: completed, address }: Completion) => {
    if (address !== undefined) return navigate(href.actor(address))
    // After an attribute's name, such as `customer=`, the list stays open to offer its values.
    const isComplete = !completed.endsWith('=')
    change(`${text.slice(0, lastWord(text).start)}${completed}${isComplete ? ' ' : ''}`, 0)
    setOpen(!isComplete)
  }
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step !== undefined) {
      event.preventDefault()
      setOpen(true)
      setActive(
        // The highlight wraps around. Without a highlight, ArrowDown goes to the first item and ArrowUp to the last.
        shown.length === 0 ? -1 : (Math.max(active, step < 0 ? 0 : -1) + step + shown.length) % shown.length,
      )
    } else if (event.key === 'Enter' && shown[active] !== undefined) choose(shown[active])
    else if (event.key === 'Enter' || event.key === 'Escape') {
      change(text, 0)
      setOpen(false)
    }
  }
  return (
    <div class="search-box">
      <Icon name="search" />
      <input
        id="search"
        role="combobox"
        aria-label="Key or attributes"
        aria-autocomplete="list"
        aria-expanded={shown.length > 0}
        aria-controls={id}
        aria-activedescendant={shown[active] && `${id}-${active}`}
        placeholder="A key, or attributes: customer=ann total>100"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        value={text}
        onInput={event => {
          change(event.currentTarget.value, TYPING_MS)
          setOpen(true)
        }}
        onClick={() => setOpen(true)}
        onBlur={() => setOpen(false)}
        onKeyDown={onKeyDown}
      />
      <kbd title="Press / to search">/</kbd>
      <Completions id={id} shown={shown} active={active} isBusy={!isCurrent} choose={choose} />
    </div>
  )
}

interface CompletionsProps {
  readonly id: string
  readonly shown: readonly Completion[]
  readonly active: number
  readonly isBusy: boolean
  choose(completion: Completion): void
}

function Completions({ id, shown, active, isBusy, choose }: CompletionsProps) {
  return (
    <div id={id} role="listbox" aria-label="Completions" aria-busy={isBusy} hidden={shown.length === 0}>
      {shown.map((suggestion, at) => (
        <button
          key={suggestion.address ?? suggestion.text}
          id={`${id}-${at}`}
          type="button"
          role="option"
          tabIndex={-1}
          aria-selected={at === active}
          // The focus stays in the box.
          onMouseDown={event => event.preventDefault()}
          onClick={() => choose(suggestion)}
        >
          <span class="mono">
            <Text>{suggestion.text}</Text>
          </span>
          <span class="muted small">
            <Text>{suggestion.kind}</Text>
          </span>
        </button>
      ))}
    </div>
  )
}

/** The word at the end of the text; after a space, an empty one. */
function lastWord(text: string): Word {
  const word = wordsOf(text).at(-1)
  const isAtEnd = word !== undefined && word.start + word.text.length === text.length
  return isAtEnd ? word : { text: '', start: text.length, value: '' }
}

/**
 * Returns the completions of a word. A word without a sign may begin a key, the name of an attribute, or a value of any
 * attribute.
 */
async function completionsOf(
  word: Word,
  types: readonly string[],
  signal: AbortSignal,
): Promise<Completion[]> {
  const { attribute, sign = '=', value: prefix } = word
  const suggest = (type: string, more: { attribute?: string; prefix?: string; limit?: number }) =>
    call('suggest', { type, limit: SHOWN_MAX, ...more }, signal)
  const valuesOf = async (type: string, name: string, limit: number) =>
    (await suggest(type, { attribute: name, prefix, limit })).values.map(value => ({
      text: `${name}${sign}${quoted(value)}`,
      kind: 'value',
    }))
  const ofType = async (type: string): Promise<Completion[]> => {
    if (attribute !== undefined) return valuesOf(type, attribute, SHOWN_MAX)
    const names = (await suggest(type, { limit: 50 })).attributes
    const attributes = names
      .filter(name => name.startsWith(prefix))
      .map(name => ({ text: `${name}=`, kind: 'attribute' }))
    if (prefix === '') return attributes
    // A key may be typed with its type, as in `order/o-1`.
    const [{ keys }, ...values] = await Promise.all([
      suggest(type, {
        prefix: word.text.startsWith(`${type}/`) ? prefix.slice(type.length + 1) : prefix,
        limit: 5,
      }),
      // The values of a redacted attribute are refused.
      ...names
        .slice(0, ATTRIBUTES_MAX)
        .map(name =>
          valuesOf(type, name, 3).catch(error => (error.status === 403 ? [] : Promise.reject(error))),
        ),
    ])
    return [
      ...attributes,
      ...values.flat(),
      ...keys.map(key => ({ text: key, kind: type, address: addressOf(type, key) })),
    ]
  }
  // Several types may offer the same attribute or value, which is shown only once.
  const all = (await Promise.all(types.slice(0, TYPES_MAX).map(ofType))).flat()
  return [
    ...new Map(all.map(suggestion => [suggestion.address ?? suggestion.text, suggestion])).values(),
  ].slice(0, SHOWN_MAX)
}
