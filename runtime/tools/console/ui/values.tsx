/** Shows values of actors, and errors. */
import './values.css'
import { useState } from 'preact/hooks'
import type { ErrorValue, TracedErrorValue } from '#actors/errors/errors.ts'
import { TEMPORAL_TYPES } from '#actors/util/temporal.ts'
import { isLibraryFrame, ownFramesFirst } from '#runtime/core/util/stack-frames.ts'
import { visible } from '#runtime/core/util/visible-text.ts'
import { Button } from './controls.tsx'
import { Copy, Download } from './export.tsx'
import { plural, Text } from './text.tsx'

/** Fields of an object, and characters of a string, that are shown before a click. */
const FIELDS_SHOWN = 50
const CHARS_SHOWN = 500

/** The tags of a date and of Temporal's values, each of which holds an ISO string. */
export const TIME_TAGS = ['$date', ...TEMPORAL_TYPES.map(type => `$${type}`)]

/** Whether the server has hidden a part of the value. */
export function hasRedacted(value: unknown = null): boolean {
  return JSON.stringify(value).includes('[redacted]')
}

/** A value as a tree. `depth` levels are open at first; closed levels are not rendered. */
export function Json({ value, depth = 2 }: { value: unknown; depth?: number }) {
  // The fields of an outermost object are shown directly, without a line that opens and closes them.
  const isFlat = isBranch(value) && !Array.isArray(value) && depth > 0
  return (
    <div class="json">
      {isBranch(value) && <Copy what="as JSON" text={() => copiedText(value)} />}
      {isFlat ? <Fields value={value} depth={depth - 1} /> : <Node value={value} depth={depth} />}
    </div>
  )
}

function Node({ name, value, depth }: { name?: string; value: unknown; depth: number }) {
  const [isOpen, setOpen] = useState(depth > 0)
  const label = name !== undefined && (
    <span class="json-name">
      <Text>{name}</Text>:{' '}
    </span>
  )
  const { $blob, name: fileName } = Object(value)
  if (!isBranch(value))
    return (
      <div class="json-leaf">
        {label}
        <Shortened text={valueText(value)} />{' '}
        {$blob === undefined ? (
          <Copy what={visible(name ?? 'the value')} text={() => copiedText(value)} />
        ) : (
          <Download hash={$blob} name={fileName ?? name ?? $blob} />
        )}
      </div>
    )
  const size = Object.keys(value).length
  return (
    <details open={isOpen} onToggle={event => setOpen(event.currentTarget.open)}>
      <summary>
        {label}
        <span class="muted">
          {Array.isArray(value) ? `[${plural(size, 'item')}]` : `{${plural(size, 'field')}}`}
        </span>
      </summary>
      {isOpen && <Fields value={value} depth={depth - 1} />}
    </details>
  )
}

function Fields({ value, depth }: { value: object; depth: number }) {
  const [shown, setShown] = useState(FIELDS_SHOWN)
  // In tagged JSON, a key of the user's that begins with `$` has a second `$`, which is not shown.
  const entries = Object.entries(value)
  return (
    <div class="json-fields">
      {entries.slice(0, shown).map(([name, field]) => (
        <Node key={name} name={name.replace(/^\$\$/, '$')} value={field} depth={depth} />
      ))}
      {entries.length > shown && (
        <Button isSmall variant="quiet" onClick={() => setShown(shown * 4)}>
          Show more of {entries.length}
        </Button>
      )}
    </div>
  )
}

function Shortened({ text }: { text: string }) {
  const [isWhole, setWhole] = useState(false)
  if (isWhole || text.length <= CHARS_SHOWN) return <Text lines>{text}</Text>
  return (
    <>
      <Text lines>{`${text.slice(0, CHARS_SHOWN)}…`}</Text>{' '}
      <Button isSmall variant="quiet" onClick={() => setWhole(true)}>
        Show {plural(text.length, 'character')}
      </Button>
    </>
  )
}

/** Returns whether a value is shown as a tree. An empty object or array, and a tagged value such as a date, are not. */
function isBranch(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.keys(value).length > 0 && !taggedText(value)
}

/** A value on one line. */
export function valueText(value: unknown): string {
  return (
    taggedText(value) ?? (typeof value === 'string' ? `"${value}"` : (JSON.stringify(value) ?? 'undefined'))
  )
}

/**
 * Returns the text that is copied for a value. Strings, dates and large integers are copied as they would be typed into
 * a field, and anything else as JSON.
 */
function copiedText(value: unknown): string {
  if (typeof value === 'string') return value
  return String(timeText(value) ?? Object(value).$bigint ?? JSON.stringify(value, null, 2))
}

function timeText(value: unknown): string | undefined {
  return TIME_TAGS.map(tag => Object(value)[tag]).find(text => text !== undefined)
}

/**
 * Returns the text of a tagged value that fits on one line, such as a date or a blob, and undefined for other values.
 */
function taggedText(value: unknown): string | undefined {
  const { $bigint, $number, $undefined, $blob, name, type, size } = Object(value)
  if ($blob !== undefined) return `${name ?? 'Blob'} (${type ? `${type}, ` : ''}${plural(size, 'byte')})`
  if ($undefined !== undefined) return 'undefined'
  return $bigint === undefined ? (timeText(value) ?? $number)?.toString() : `${$bigint}n`
}

/** An error with its causes, details and stack. */
export function ErrorDetails({ error, stack }: { error: ErrorValue; stack?: string | undefined }) {
  // The lines before a stack's first frame repeat the message that `Cause` shows, so they are cut off below.
  const trace = stack ?? (error as { stack?: string }).stack
  return (
    <div class="error-details">
      <Cause error={error} />
      {trace && (
        // biome-ignore lint/a11y/useSemanticElements: a stack is preformatted text that scrolls
        <pre class="error-stack" tabIndex={0} role="group" aria-label="Stack trace">
          {ownFramesFirst(trace.replace(/^.*?\n(?= {4}at )/s, '')).map((line, index) => (
            <Frame key={index} line={line} />
          ))}
        </pre>
      )}
    </div>
  )
}

/** A line of a stack. The beginning of a long path is not drawn, but is in the line's title and is copied with it. */
function Frame({ line }: { line: string }) {
  // In `at pay (/srv/shop/src/pay.js:3:7)`, `call` is `at pay (`, `folder` is `/srv/shop/`, and `file` is the rest. All
  // three are undefined for a line without an absolute path.
  const [, call, folder, file] =
    /^ {4}(at (?:.*\()?)((?:file:|\/|\w:\\).*[\\/])([^\\/]+[\\/][^\\/]+)$/.exec(line) ?? []
  return (
    <div title={visible(line.trim())} class={isLibraryFrame(line) ? undefined : 'own-frame'}>
      <Text>{call ?? line.trim()}</Text>
      {folder !== undefined && (
        <>
          <span class="visually-hidden">
            <Text>{folder}</Text>
          </span>
          <Text>{file!}</Text>
        </>
      )}
    </div>
  )
}

function Cause({ error, isInner }: { error: ErrorValue; isInner?: boolean }) {
  const { name, code, message, details, cause, errors = [], stack: _, ...own } = error as TracedErrorValue
  const data = details === undefined ? own : { details, ...own }
  return (
    <>
      <p>
        {isInner && <span class="muted">Caused by </span>}
        <strong class="error-name">
          <Text>{code === undefined || code === name ? name : `${name} (${code})`}</Text>
        </strong>{' '}
        <Shortened text={message} />
      </p>
      {Object.keys(data).length > 0 && <Json value={data} depth={1} />}
      {[...(cause === undefined ? [] : [cause]), ...errors].map((inner, index) => (
        <Cause key={index} error={inner} isInner />
      ))}
    </>
  )
}
