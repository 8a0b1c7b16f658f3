/** The selected entry: its row with every attempt, what it changed, and the state after it. */

import diff, { type Difference } from 'microdiff'
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import type { TimelineAttempt, TimelineRow } from '#actors/contract/timeline.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { parentOf } from '#actors/model/address.ts'
import { call } from '../../api/client.ts'
import { serverTime } from '../../api/clock.ts'
import { type Query, usePastOf } from '../../api/queries.ts'
import { statePaths } from '../../chart/chart.tsx'
import { setParameters } from '../../links.ts'
import { Badge, Button } from '../../ui/controls.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Loaded } from '../../ui/states.tsx'
import {
  ActorLink,
  formatCount,
  formatDuration,
  formatTime,
  plural,
  stateText,
  Text,
} from '../../ui/text.tsx'
import { ErrorDetails, hasRedacted, Json, TIME_TAGS, valueText } from '../../ui/values.tsx'
import { Card } from '../../ui/view.tsx'
import { RevisionDialog } from './revision.tsx'
import { callerText, inputOf, KINDS, kindLabel, nameOf, OUTCOMES, outcomeOf } from './rows.ts'

const ATTEMPTS_SHOWN = 5
const CHANGES_SHOWN = 50
const VALUE_CHARS_SHOWN = 120

/** Loads the actor's state after an entry. */
export function usePast(actor: ActorView, seq: number | undefined): Query<ActorView | undefined> {
  const load = (signal: AbortSignal) => call('get', { address: actor.id, atSeq: seq }, signal)
  return usePastOf(actor, `state ${seq}`, load, seq !== undefined && seq > 0)
}

export function Section({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <div class="entry-section">
      <h3>{title}</h3>
      {children}
    </div>
  )
}

export function StateOf({ actor, depth }: { actor: ActorView; depth: number }) {
  const { context, output } = actor
  const isEmpty = context === undefined || JSON.stringify(context) === '{}'
  return (
    <>
      {output !== undefined && <Json value={{ output }} depth={depth + 1} />}
      {!isEmpty && <Json value={context} depth={depth} />}
      {isEmpty && output === undefined && <p class="muted">Its context is empty.</p>}
    </>
  )
}

interface EntryProps {
  readonly actor: ActorView
  readonly seq: number
  readonly row: TimelineRow | undefined
  readonly isAgent: boolean
  /**
   * Whether the actor is a workflow or an agent. A reset returns those to their recorded steps, so it needs no consent
   * even where the context is inferred.
   */
  readonly isWorkflow: boolean
}

export function EntryCard({ actor, seq, row, isAgent, isWorkflow }: EntryProps) {
  const { id: address } = actor
  const then = usePast(actor, seq)
  const before = usePast(actor, seq - 1)
  const [revision, setRevision] = useState<'reset' | 'fork'>()
  const element = useRef<HTMLDivElement>(null)
  // On a narrow screen the card is below the timeline.
  useEffect(() => element.current?.scrollIntoView({ block: 'nearest' }), [])
  return (
    <Card title={`Entry ${formatCount(seq)}`} actions={<Steps seq={seq} lastSeq={actor.seq} />} isFlush>
      <div ref={element} class="entry-section">
        {row !== undefined && <RowHeading row={row} />}
        {then.data && <p class="small muted">{formatTime(then.data.at)}</p>}
        {then.data && parentOf(address) === undefined && (
          <div class="row">
            {seq < actor.seq && (
              <Button isSmall verb="reset" icon="undo" onClick={() => setRevision('reset')}>
                Reset to here
              </Button>
            )}
            <Button isSmall verb="fork" icon="branch" onClick={() => setRevision('fork')}>
              Fork from here
            </Button>
          </div>
        )}
      </div>
      {row === undefined || row.isShortened ? <Command actor={actor} seq={seq} /> : null}
      {row !== undefined && <RowDetails key={row.key} actor={actor} row={row} seq={seq} />}
      {then.data && before.data && (
        <Section
          title={then.data.inferred || before.data.inferred ? 'What changed (inferred)' : 'What changed'}
        >
          <Changes before={before.data} after={then.data} isAgent={isAgent} />
        </Section>
      )}
      <StateThen then={then} />
      {revision && then.data && (
        <RevisionDialog
          kind={revision}
          actor={actor}
          then={then.data}
          isInferred={!isWorkflow && then.data.inferred === true}
          onClose={() => setRevision(undefined)}
        />
      )}
    </Card>
  )
}

function StateThen({ then }: { then: Query<ActorView | undefined> }) {
  return (
    <Section title="State after it">
      <Loaded query={then}>
        {view =>
          view === undefined ? (
            <p class="muted">This entry is no longer kept.</p>
          ) : (
            <>
              {stateText(view.value) !== '' && <Text>{stateText(view.value)}</Text>}
              {view.inferred && (
                <p class="notice" data-tone="warning" role="status">
                  Inferred: the code has changed since, and the journal does not prove this context.
                </p>
              )}
              <StateOf actor={view} depth={1} />
            </>
          )
        }
      </Loaded>
    </Section>
  )
}

function Steps({ seq, lastSeq }: { seq: number; lastSeq: number }) {
  const steps = [
    ['Previous entry', 'left', seq - 1, seq <= 1],
    ['Next entry', 'right', seq + 1, seq >= lastSeq],
    ['Close the entry', 'close', undefined, false],
  ] as const
  return (
    <>
      {steps.map(([label, icon, to, isDisabled]) => (
        <Button
          key={label}
          isSmall
          variant="quiet"
          icon={icon}
          aria-label={label}
          title={label}
          disabled={isDisabled}
          onClick={() => setParameters({ seq: to, row: undefined })}
        />
      ))}
    </>
  )
}

function RowHeading({ row }: { row: TimelineRow }) {
  const { label, tone } = outcomeOf(row)
  const { kind, actor, caller } = row
  return (
    <>
      <div class="row">
        <Icon name={KINDS[kind].icon} />
        <span class="muted">{kindLabel(row)}</span>
        <strong>
          <Text>{nameOf(row)}</Text>
        </strong>
        {kind !== 'end' && <Badge tone={tone}>{label}</Badge>}
      </div>
      {caller !== undefined && (
        <p>
          <Text>{`Requested ${callerText(caller)}${caller.reason === undefined ? '' : `: ${caller.reason}`}`}</Text>
        </p>
      )}
      {actor !== undefined && (
        <p>
          {kind === 'event' || kind === 'operation' ? 'From ' : ''}
          <ActorLink address={actor} />
        </p>
      )}
    </>
  )
}

function RowDetails({ actor, row, seq }: { actor: ActorView; row: TimelineRow; seq: number }) {
  const { key, kind, name, attempts = [], error, isShortened } = row
  // A page of the timeline that was too large lacks the values of its `isShortened` rows. A request for the one entry
  // with which the row began has its input.
  const load = (signal: AbortSignal) =>
    call('timeline', { address: actor.id, after: (row.seq ?? seq) - 1, limit: 1 }, signal)
  const whole = usePastOf(actor, `row ${row.seq ?? seq}`, load, isShortened === true)
  const given = row.input ?? whole.data?.rows.find(row => row.key === key)?.input
  // For an event or an operation, `inputOf` removes `type`. What remains differs from `given`, and is titled Fields.
  const input = inputOf({ kind, name, input: given })
  const inputNote = noteOnInput(row, input !== undefined)
  // A step's attempts are listed only if they add something to its row. If the last one has an error, or there are
  // several, the list shows the errors in place of the section Error.
  return (
    <>
      {error !== undefined && attempts.at(-1)?.error === undefined && attempts.length <= 1 && (
        <Section title="Error">
          <ErrorDetails error={error} />
        </Section>
      )}
      {(input !== undefined || inputNote !== undefined) && (
        <Section title={input !== given || kind === 'end' ? 'Fields' : 'Input'}>
          {inputNote !== undefined && <p class="small muted">{inputNote}</p>}
          {input !== undefined && <Json value={input} />}
        </Section>
      )}
      {row.output !== undefined && (
        <Section title={row.inferred ? "Result, as inferred by today's code" : 'Result'}>
          <Json value={row.output} />
        </Section>
      )}
      {attempts.some(
        attempt =>
          attempt.attempt > 1 ||
          attempt.worker !== undefined ||
          attempt.status !== row.status ||
          attempt.error,
      ) && <Attempts attempts={attempts} seq={seq} />}
    </>
  )
}

/** Says why the history lacks the input of a call, if it does. */
function noteOnInput(
  { isInputWithheld, omittedInputBytes }: TimelineRow,
  isShown: boolean,
): string | undefined {
  if (isInputWithheld) return 'The history does not keep this input, because the call has keepInput: false.'
  if (omittedInputBytes === undefined) return undefined
  const note = `The history has only the size of this input, ${omittedInputBytes.toLocaleString('en')} bytes.`
  return isShown ? `${note} The value below was rebuilt from the actor's state.` : note
}

/** Lists a step's attempts, the newest first. The attempt that failed in the selected entry is expanded. */
function Attempts({ attempts, seq }: { attempts: readonly TimelineAttempt[]; seq: number }) {
  const [wanted, setWanted] = useState(ATTEMPTS_SHOWN)
  const newest = attempts.toReversed()
  const shown = Math.max(wanted, newest.findIndex(({ endSeq }) => endSeq === seq) + 1)
  return (
    <Section title="Attempts">
      {newest.slice(0, shown).map(({ attempt, status, startedAt, endedAt, endSeq, worker, error }, index) => (
        <details key={attempts.length - index} class="attempt" open={endSeq === seq && error !== undefined}>
          <summary>
            <Badge tone={OUTCOMES[status].tone}>#{attempt}</Badge>{' '}
            <Text>{error?.message ?? OUTCOMES[status].label}</Text>
          </summary>
          <div class="stack">
            <p class="small muted">
              {formatTime(startedAt ?? endedAt ?? serverTime())}
              {startedAt !== undefined &&
                endedAt !== undefined &&
                `, took ${formatDuration(endedAt - startedAt)}`}
              {worker !== undefined && <Text>{`, on ${worker}`}</Text>}
            </p>
            {error !== undefined && <ErrorDetails error={error} />}
          </div>
        </details>
      ))}
      {newest.length > shown && (
        <Button isSmall variant="quiet" onClick={() => setWanted(shown * 4)}>
          Show {plural(newest.length - shown, 'earlier attempt')}
        </Button>
      )}
    </Section>
  )
}

/**
 * Shows the entry's command. This is for an entry without a row, such as a heartbeat, and for values that were too
 * large for the timeline.
 */
function Command({ actor, seq }: { actor: ActorView; seq: number }) {
  const load = (signal: AbortSignal) =>
    call('history', { address: actor.id, after: seq - 1, limit: 1 }, signal)
  const [entry] = usePastOf(actor, `entry ${seq}`, load).data ?? []
  if (entry?.seq !== seq) return null
  return (
    <Section title="Command">
      <Json value={commandAsEvent(entry.command)} />
    </Section>
  )
}

function Changes({ before, after, isAgent }: { before: ActorView; after: ActorView; isAgent: boolean }) {
  // Picks the parts of a view that are compared. Of the active states, it keeps only those that `other` lacks, so that
  // parallel states which have not changed are left out.
  const comparable = ({ value, status, version, context }: ActorView, other: ActorView) => {
    const { messages, waiting, usage, error } = Object(context)
    const shared = statePaths(other.value)
    const state = statePaths(value).filter(path => !shared.includes(path))
    const shown = isAgent ? { messages, waiting, error, tokens: usage?.totalTokens } : { context }
    return { ...(state.length > 0 && { state: state.join(', ') }), status, version, ...shown }
  }
  const changes = diff(comparable(before, after), comparable(after, before), { cyclesFix: false })
  // A redacted field looks the same whatever its value is.
  const mayHide = hasRedacted([before.context, after.context])
  if (changes.length === 0 && !mayHide) return <p class="muted">The state stayed as it was.</p>
  return (
    <ul class="changes">
      {changes.slice(0, CHANGES_SHOWN).map((change, index) => (
        <Change key={index} change={change} />
      ))}
      {changes.length > CHANGES_SHOWN && (
        <li class="muted">and {formatCount(changes.length - CHANGES_SHOWN)} more</li>
      )}
      {mayHide && <li class="muted">A hidden field may have changed.</li>}
    </ul>
  )
}

function Change({ change }: { change: Difference }) {
  // A date is compared as `{ $date }`, and that key is not shown as a part of the path.
  const path = change.path.filter(key => !TIME_TAGS.includes(String(key)))
  const short = (value: unknown) => {
    // Strings at the top level, such as the state and the status, are shown without quotes.
    const text = path.length === 1 && typeof value === 'string' ? value : valueText(value)
    return <Text>{text.length > VALUE_CHARS_SHOWN ? `${text.slice(0, VALUE_CHARS_SHOWN)}…` : text}</Text>
  }
  return (
    <li>
      <span class="muted">
        <Text>{path.join('.')}</Text>
      </span>{' '}
      {change.type !== 'CREATE' && <del data-tone="danger">{short(change.oldValue)}</del>}{' '}
      {change.type !== 'REMOVE' && <ins data-tone="success">{short(change.value)}</ins>}
    </li>
  )
}
