/** The buttons of a schedule, and their dialogs. */
import { useState } from 'preact/hooks'
import type { Target } from '#actors/contract/decide-each.ts'
import type { JsonSchema } from '#actors/contract/definition.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { idOf } from '#actors/model/address.ts'
import type { ScheduleEvent, SchedulePlan } from '#runtime/features/schedules/types.ts'
import { command, sendEvent } from '../../api/commands.ts'
import { SchemaForm } from '../../form/schema-form.tsx'
import { Button } from '../../ui/controls.tsx'
import { type Confirmation, Dialog } from '../../ui/dialog.tsx'
import { hasRedacted } from '../../ui/values.tsx'
import { confirmOn, useDecision } from '../decision.tsx'

const CONFIRMATIONS = {
  TRIGGER: {
    action: 'Run now',
    body: 'It starts an actor now, even if the last one is still active.',
    done: 'An actor is being started.',
  },
  PAUSE: {
    action: 'Pause',
    body: 'It has no ticks until you resume it, so none counts as skipped. Its actors keep running.',
    reason: 'required',
  },
  RESUME: {
    action: 'Resume',
    body: 'It continues with the next tick. The ticks of the pause are not made up for.',
    reason: 'optional',
  },
  REMOVE: {
    action: 'Remove',
    body: 'It starts no more actors, unless your program sets it again. Its actors keep running.',
    reason: 'optional',
    isDangerous: true,
  },
} satisfies Record<string, Partial<Confirmation>>

const requiring = (properties: object) => ({ type: 'object', properties, required: Object.keys(properties) })

const PERIOD = {
  type: 'object',
  properties: {
    from: { title: 'From', type: 'string', format: 'date-time' },
    to: { title: 'Until', type: 'string', format: 'date-time' },
    rerun: { title: 'Also start ticks whose actors may have run and been deleted', type: 'boolean' },
  },
  required: ['from', 'to'],
}

const TIMING = {
  cron: { title: 'Pattern', type: 'string', description: 'Minute, hour, day of month, month, day of week' },
  timeZone: { title: 'Time zone', type: 'string' },
  overlap: { title: 'While the last actor is active', enum: ['skip', 'queue', 'allow'] },
  missed: { title: 'Ticks missed in downtime', enum: ['last', 'all', 'skip'] },
}

const PLAN = requiring({ ...TIMING, input: { title: 'Input', type: 'object' } })

/** The form for a plan whose input is partly hidden. A plan that is sent without an input keeps the stored one. */
const PLAN_WITH_HIDDEN_INPUT = {
  ...requiring(TIMING),
  properties: {
    ...TIMING,
    input: { title: 'New input', type: 'object', description: 'Leave this empty to keep the present input' },
  },
}

interface Props {
  readonly actor: ActorView
  readonly plan: SchedulePlan
  readonly isPaused: boolean
}

/**
 * Shows the buttons of a schedule. Each of them sends the schedule an event. A button's `verb` is not called: it only
 * names a verb that needs the same role, so that the button is disabled for a user without that role.
 */
export function ScheduleOperations({ actor, plan, isPaused }: Props) {
  const { key } = idOf(actor.id)
  const { type, pattern, input: shownInput, ...options } = plan
  const [dialog, setDialog] = useState<'edit' | 'backfill'>()
  const close = () => setDialog(undefined)
  const ask = (event: keyof typeof CONFIRMATIONS) => () => {
    confirmOn(actor, {
      ...CONFIRMATIONS[event],
      title: event === 'TRIGGER' ? `Run ${key} now?` : `${CONFIRMATIONS[event].action} ${key}?`,
      // A pause must also reach a schedule that ticks all the time.
      run: ({ address, seen }, reason) =>
        sendEvent({
          address,
          seen: event === 'PAUSE' ? undefined : seen,
          event: { type: event, ...(reason && { reason }) },
        }),
    })
  }
  const edit = async (target: Target, fields: unknown) => {
    const { cron, timeZone, input, missed, overlap } = Object(fields)
    const event: ScheduleEvent = {
      type: 'SET',
      plan: { pattern: { cron, timeZone }, type, input, missed, overlap },
    }
    // An unchanged plan is not handled, which is no failure.
    await command('send', { ...target, event })
  }
  const backfill = async (target: Target, fields: unknown) => {
    const [from, to] = [Date.parse(Object(fields).from), Date.parse(Object(fields).to)]
    if (from > to) throw new Error('the period ends before it begins')
    const { rerun } = fields as { rerun?: boolean }
    await sendEvent({
      ...target,
      event: { type: 'BACKFILL', id: `${from}-${to}`, from, to, ...(rerun && { rerun }) },
    })
  }
  return (
    <>
      <Button verb="start" icon="bolt" onClick={ask('TRIGGER')}>
        Run now
      </Button>
      {isPaused ? (
        <Button verb="resume" variant="primary" onClick={ask('RESUME')}>
          Resume
        </Button>
      ) : (
        <Button verb="pause" icon="pause" onClick={ask('PAUSE')}>
          Pause
        </Button>
      )}
      <Button verb="start" onClick={() => setDialog('backfill')}>
        Backfill
      </Button>
      <Button verb="start" disabled={pattern?.cron === undefined} onClick={() => setDialog('edit')}>
        Edit
      </Button>
      <Button verb="terminate" variant="danger" onClick={ask('REMOVE')}>
        Remove
      </Button>
      {dialog === 'backfill' && (
        <FormDialog
          actor={actor}
          title={`Backfill ${key}`}
          schema={PERIOD}
          action="Backfill"
          run={backfill}
          onClose={close}
        >
          It starts an actor for each past tick of this period that has none, both ends included.
        </FormDialog>
      )}
      {dialog === 'edit' && (
        <FormDialog
          actor={actor}
          title={`Edit ${key}`}
          {...(hasRedacted(shownInput)
            ? { schema: PLAN_WITH_HIDDEN_INPUT, initial: { ...pattern, ...options } }
            : { schema: PLAN, initial: { ...pattern, ...options, input: shownInput } })}
          action="Save"
          run={edit}
          onClose={close}
        >
          The change lasts until your program sets this schedule again.
        </FormDialog>
      )}
    </>
  )
}

interface FormDialogProps {
  readonly actor: ActorView
  readonly title: string
  readonly schema: JsonSchema
  readonly initial?: object
  readonly action: string
  run(target: Target, fields: unknown): Promise<void>
  onClose(): void
  readonly children: string
}

function FormDialog({ actor, title, action, run, onClose, children, ...form }: FormDialogProps) {
  const { apply, Override } = useDecision(actor)
  const submit = (fields: unknown) => apply(target => run(target, fields)).then(onClose)
  return (
    <Dialog title={title} onClose={onClose}>
      <p>{children}</p>
      <Override />
      <SchemaForm {...form} submitLabel={action} onSubmit={submit} onCancel={onClose} />
    </Dialog>
  )
}
