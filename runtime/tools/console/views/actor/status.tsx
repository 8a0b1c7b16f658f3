/**
 * The status card on an actor's page, which shows what the actor waits for, or how it has ended. The card is a list of
 * lines, and a line has the buttons with which an operator can move the actor on.
 *
 * Suppose an order's call of `charge` has failed twice. The card then has a line for that step, with its error, a
 * countdown to the third attempt, and the buttons "Settle" and "Retry now". The events that the order accepts, its
 * timers and its children follow in lines of their own.
 */

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { TimelineRow } from '#actors/contract/timeline.ts'
import type { ActorView, PendingView, TimerView } from '#actors/contract/views.ts'
import { childIdOf, parentOf, typeOf } from '#actors/model/address.ts'
import { KEY_CAVEAT } from '#actors/model/settlement.ts'
import { command } from '../../api/commands.ts'
import { useAction } from '../../api/queries.ts'
import { href } from '../../links.ts'
import { Button, type Tone } from '../../ui/controls.tsx'
import { toast } from '../../ui/dialog.tsx'
import { Icon, type IconName } from '../../ui/icon.tsx'
import { ActionError } from '../../ui/states.tsx'
import { ActorLink, Ago, Countdown, formatCount, plural, Text } from '../../ui/text.tsx'
import { ErrorDetails, Json } from '../../ui/values.tsx'
import { CallFacts, CloseCall, outcomeText, useCallsInDoubt } from '../problems/in-doubt.tsx'
import { settleCall } from '../settle.tsx'
import { usePast } from './entry.tsx'
import { release, resume } from './operations.tsx'
import { RevisionDialog } from './revision.tsx'
import { timerName } from './rows.ts'
import type { Draft } from './send.tsx'

/** The card shows at most this many steps, and at most this many timers. */
const LINES_SHOWN = 3
/** The card shows at most this many calls in doubt. */
const CALLS_IN_DOUBT_SHOWN = 10
/** The card links to at most this many children. */
const LINKS_SHOWN = 12

interface LineProps {
  readonly tone?: Tone
  readonly icon: IconName
  readonly title: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}

export function Line({ tone = 'neutral', icon, title, actions, children }: LineProps) {
  return (
    <li class="status-line" data-tone={tone}>
      <span class="status-icon">
        <Icon name={icon} />
      </span>
      <div class="status-title">{title}</div>
      {actions && <div class="row status-actions">{actions}</div>}
      {children && <div class="stack status-body">{children}</div>}
    </li>
  )
}

export function Name({ children }: { children: string }) {
  return (
    <strong>
      <Text>{children}</Text>
    </strong>
  )
}

interface StatusProps {
  readonly actor: ActorView
  readonly rows: readonly TimelineRow[]
  /** The types of the events that the actor accepts in its current state. */
  readonly events: readonly string[]
  onSend(draft: Draft): void
  /** The first line of the card, which is shown only while the actor is active. */
  readonly summary?: ComponentChildren
  /** Further lines, which are shown before the lines of the actor's steps. */
  readonly children?: ComponentChildren
}

export function Status({ actor, rows, events, onSend, summary, children: first }: StatusProps) {
  const { pending = [], timers = [], children = [], quarantine, cancelled, status } = actor
  const isUrgent = ({ state, error }: PendingView) => Number(state === 'parked' || error !== undefined)
  // Only a few steps are shown, so those with a problem come first.
  const steps = pending.toSorted((a, b) => isUrgent(b) - isUrgent(a))
  // A timer without `dueAt` has fired, but its transition has failed. Such timers come first.
  const soonest = timers.toSorted((a, b) => (a.dueAt ?? 0) - (b.dueAt ?? 0))
  const hidden = Math.max(0, steps.length - LINES_SHOWN) + Math.max(0, timers.length - LINES_SHOWN)
  return (
    <ul class="card status" aria-label={status === 'active' ? 'What it waits for' : 'How it ended'}>
      {status === 'active' && summary}
      {status !== 'active' && <Ending actor={actor} end={rows.findLast(({ kind }) => kind === 'end')} />}
      {quarantine && (quarantine.error ? <Suspended actor={actor} /> : <Quarantined actor={actor} />)}
      {status === 'active' && cancelled !== undefined && (
        <Line
          tone="warning"
          icon="stop"
          title={<Text>{`Cancelled, and running its clean-up: ${cancelled}`}</Text>}
        />
      )}
      {first}
      {steps.slice(0, LINES_SHOWN).map(step => (
        <Step key={`${step.task} ${step.id}`} actor={actor} step={step} />
      ))}
      {events.length > 0 && (
        <Line
          icon="arrow"
          title={
            <div class="row">
              Takes {events.length === 1 ? 'this event' : 'these events'} now
              {events.map(type => (
                <Button key={type} isSmall verb="send" onClick={() => onSend({ type })}>
                  <Text>{type}</Text>
                </Button>
              ))}
            </div>
          }
        />
      )}
      {soonest.slice(0, LINES_SHOWN).map((timer, index) => (
        <Timer key={index} address={actor.id} timer={timer} />
      ))}
      {children.length > 0 && <Children addresses={children} />}
      {hidden > 0 && (
        <Line icon="list" title={`${formatCount(hidden)} more steps and timers are in the timeline.`} />
      )}
    </ul>
  )
}

/** The line of an actor that an error has suspended. The view gives a suspension as a quarantine with an `error`. */
function Suspended({ actor }: { actor: ActorView }) {
  const { error, since, held } = actor.quarantine!
  const retry = useAction(() =>
    command('retry', { address: actor.id }).then(() => toast('The actor continues.')),
  )
  const title = (
    <>
      <strong>Suspended</strong> <Ago at={since} />
      {held > 0 && <span class="muted"> · holds {plural(held, 'command')}</span>}
    </>
  )
  const actions = (
    <Button
      verb="retry"
      variant="primary"
      icon="retry"
      isPending={retry.isPending}
      onClick={() => retry.run()}
    >
      Retry
    </Button>
  )
  return (
    <Line tone="danger" icon="pause" title={title} actions={actions}>
      <Thrown error={error!} />
      <ActionError error={retry.error} />
    </Line>
  )
}

function Quarantined({ actor }: { actor: ActorView }) {
  const { reason, since, held } = actor.quarantine!
  return (
    <Line
      tone="warning"
      icon="pause"
      title={
        <>
          <strong>Quarantined</strong> <Ago at={since} />: <Text>{reason}</Text>
          {held > 0 && <span class="muted"> · holds {plural(held, 'command')}</span>}
        </>
      }
      actions={
        parentOf(actor.id) === undefined && (
          <Button verb="release" variant="primary" onClick={() => release(actor)}>
            Release
          </Button>
        )
      }
    />
  )
}

const STEP_TEXTS: Readonly<Record<PendingView['state'], string>> = {
  running: 'is running',
  waiting: 'has failed',
  elsewhere: 'is running on a worker, or waits to be completed by its token',
  queued: 'is queued for a worker or a limit',
  paused: 'is paused until you settle it',
  parked: 'has a result that the actor could not apply',
}

/** The line of one pending step: its state, its attempt, its last error, and what an operator can do about it. */
function Step({ actor, step }: { actor: ActorView; step: PendingView }) {
  const { id, src, task, state, since, seen, error, stack } = step
  const retry = useAction(async () => {
    const { begun } = await command('retry', { address: actor.id })
    toast(begun === 0 ? 'The attempt has begun already.' : `${plural(begun, 'attempt')} started.`)
  })
  const isWaiting = state === 'waiting'
  const heartbeat = actor.heartbeats?.find(
    heartbeat => heartbeat.id === id && heartbeat.task === task,
  )?.details
  // A step that asks or has started another actor gets its result from that actor, so it has no button "Settle".
  const waitsForActor = step.actor !== undefined
  // A parked step has a result that the actor could not apply. Unless the actor is suspended or quarantined, the
  // operator deals with that result as a dead letter, instead of settling the step.
  const hasDeadLetter = state === 'parked' && actor.quarantine === undefined
  const actions = (
    <>
      {!waitsForActor && !hasDeadLetter && (
        <Button
          verb="settle"
          {...(state === 'paused' && { variant: 'primary' })}
          onClick={() => settleCall(actor.id, src, { call: id, item: task, since, seen })}
        >
          Settle
        </Button>
      )}
      {isWaiting && (
        <Button
          verb="retry"
          variant="primary"
          icon="retry"
          isPending={retry.isPending}
          onClick={() => retry.run()}
        >
          Retry now
        </Button>
      )}
      {hasDeadLetter && <DeadLetterLink address={actor.id} />}
    </>
  )
  const hasBody = error !== undefined || heartbeat !== undefined
  // A quarantine holds every result until the release, which is no fault of the step.
  const isHeld = state === 'parked' && actor.quarantine !== undefined && actor.quarantine.error === undefined
  const tone = isHeld ? 'info' : stepTone(step)
  return (
    <Line
      tone={tone}
      icon={tone === 'info' ? 'bolt' : 'alert'}
      title={
        <StepTitle
          step={step}
          text={isHeld ? 'has a result that waits for the release' : STEP_TEXTS[state]}
        />
      }
      actions={actions}
    >
      {hasBody && (
        <>
          {error !== undefined && <Thrown error={{ ...error, stack }} />}
          {step.input !== undefined && <Json value={{ input: step.input }} />}
          {heartbeat !== undefined && <Json value={{ heartbeat }} />}
          <ActionError error={retry.error} />
        </>
      )}
    </Line>
  )
}

function StepTitle({ step, text }: { step: PendingView; text: string }) {
  const { src, task, state, attempt, attempts, since, dueAt } = step
  // While a step waits between attempts, `attempt` is the number of the next attempt, and `dueAt` is when that starts.
  const isWaiting = state === 'waiting'
  const number = `attempt ${formatCount(attempt)}${attempts === undefined ? '' : ` of ${formatCount(attempts)}`}`
  return (
    <>
      <Name>{task === undefined ? src : `${src}[${task}]`}</Name>{' '}
      {step.actor === undefined ? (
        text
      ) : (
        <>
          waits for <ActorLink address={step.actor} />
        </>
      )}
      {isWaiting && ` ${attempt === 2 ? 'once' : `${formatCount(attempt - 1)} times`}`}
      <div class="small muted">
        Began <Ago at={since} />
        {/* A paused step has no next attempt, so its line counts those that were made. */}
        {attempt > 1 && ` · ${state === 'paused' ? `${plural(attempt - 1, 'attempt')} made` : number}`}
        {step.idempotencyKey !== undefined && <Text>{` · key ${step.idempotencyKey} (${KEY_CAVEAT})`}</Text>}
        {dueAt !== undefined && (
          <>
            {' '}
            {isWaiting ? 'starts' : '· times out'} <Countdown to={dueAt} />
          </>
        )}
      </div>
    </>
  )
}

/** The lines of the calls that were stopped while they may have taken effect. The actor may have ended since. */
export function CallsInDoubt({ address }: { address: string }) {
  const calls = useCallsInDoubt(address, CALLS_IN_DOUBT_SHOWN + 1)
  const lines = calls.slice(0, CALLS_IN_DOUBT_SHOWN).map(member => (
    <Line
      key={`${member.address} ${member.inDoubt?.call}`}
      tone="danger"
      icon="alert"
      title={
        <>
          <Name>{member.activity}</Name> is in doubt
          {member.address !== address && (
            <>
              {' '}
              in <ActorLink address={member.address} />
            </>
          )}
          <div class="small muted">
            Stopped <Ago at={member.at} /> · Outcome: {outcomeText(member)}
          </div>
        </>
      }
      actions={<CloseCall member={member} />}
    >
      <CallFacts member={member} />
    </Line>
  ))
  const all = <a href={href.problems({ kind: 'inDoubt', type: typeOf(address) })}>More calls are in doubt.</a>
  return (
    <>
      {lines}
      {calls.length > lines.length && <Line tone="danger" icon="list" title={all} />}
    </>
  )
}

function stepTone({ state, error }: PendingView): Tone {
  const needsOperator = state === 'parked' || state === 'paused'
  if (needsOperator) return 'danger'
  return error === undefined ? 'info' : 'warning'
}

function DeadLetterLink({ address }: { address: string }) {
  return (
    <a class="button" href={href.problems({ kind: 'deadLetter', type: typeOf(address) })}>
      See its dead letter
    </a>
  )
}

/** Shows an error, with its stack trace in a section that the user can expand. */
export function Thrown({ error: { stack, ...error } }: { error: NonNullable<TimelineRow['error']> }) {
  return (
    <div class="thrown">
      <ErrorDetails error={error} />
      {stack && (
        <details>
          <summary class="small muted">Stack trace</summary>
          <pre class="error-stack">
            <Text lines>{stack}</Text>
          </pre>
        </details>
      )}
    </div>
  )
}

function Timer({ address, timer: { event, dueAt, to } }: { address: string; timer: TimerView }) {
  const title = (
    <>
      Timer <Name>{timerName(event)}</Name>{' '}
      {to !== undefined && (
        <>
          for <ActorLink address={to} />{' '}
        </>
      )}
      {dueAt === undefined ? (
        'has fired, and its transition has failed'
      ) : (
        <>
          fires <Countdown to={dueAt} />
        </>
      )}
    </>
  )
  if (dueAt === undefined)
    return <Line tone="danger" icon="clock" title={title} actions={<DeadLetterLink address={address} />} />
  return <Line icon="clock" title={title} />
}

function Children({ addresses }: { addresses: readonly string[] }) {
  const more = addresses.length - LINKS_SHOWN
  return (
    <Line
      icon="branch"
      title={
        <div class="row">
          {plural(addresses.length, 'child', 'children')}
          {addresses.slice(0, LINKS_SHOWN).map(address => (
            <ActorLink key={address} address={address}>
              {childIdOf(address)}
            </ActorLink>
          ))}
          {more > 0 && <span class="muted">and {formatCount(more)} more in the timeline</span>}
        </div>
      }
    />
  )
}

function endingLabel({ status, terminated, cancelled }: ActorView): string {
  if (status === 'error') return 'Failed'
  if (terminated !== undefined) return 'Terminated'
  if (cancelled !== undefined) return 'Cancelled'
  return status === 'done' ? 'Done' : 'Stopped'
}

/** The line that says how an actor has ended. `end` is the timeline's row for that end, if the row is loaded. */
function Ending({ actor, end }: { actor: ActorView; end: TimelineRow | undefined }) {
  const { status, terminated, cancelled, error } = actor
  const [isAsked, setAsked] = useState(false)
  // A reset returns to the entry before the failure, so there must be such an entry. Only root actors are reset.
  const canReset = status === 'error' && (end?.seq ?? 0) > 1 && parentOf(actor.id) === undefined
  const before = usePast(actor, canReset ? end!.seq! - 1 : undefined).data
  const reason = terminated ?? cancelled
  const title = (
    <>
      <strong>{endingLabel(actor)}</strong> <Ago at={end?.endedAt ?? actor.at} />
      {reason !== undefined && (
        <Text>{`${status === 'error' ? `, after it was cancelled` : ''}: ${reason}`}</Text>
      )}
    </>
  )
  if (status !== 'error') {
    // An actor that was terminated or cancelled has not succeeded, even if its status is `done`.
    const hasSucceeded = status === 'done' && reason === undefined
    return <Line tone={hasSucceeded ? 'success' : 'neutral'} icon="flag" title={title} />
  }
  const actions = (
    <>
      <Button verb="retry" variant="primary" icon="retry" onClick={() => resume(actor)}>
        Retry
      </Button>
      {before && (
        <Button verb="reset" icon="undo" onClick={() => setAsked(true)}>
          Reset to before the failure
        </Button>
      )}
    </>
  )
  return (
    <Line tone="danger" icon="alert" title={title} actions={actions}>
      {end?.error === undefined ? <Json value={{ error }} /> : <Thrown error={end.error} />}
      {isAsked && before && (
        <RevisionDialog
          kind="reset"
          actor={actor}
          then={before}
          isInferred={before.inferred === true}
          onClose={() => setAsked(false)}
        />
      )}
    </Line>
  )
}
