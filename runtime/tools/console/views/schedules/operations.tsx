/** The buttons of a schedule, and their dialogs. */
import { useState } from 'preact/hooks'
import { idOf } from '#actors/model/address.js'
import type { ScheduleEvent, SchedulePlan } from '#runtime/features/schedules/types.js'
import { useCommands } from '../../api/commands.js'
import { SchemaForm } from '../../form/schema-form.js'
import { Button } from '../../ui/controls.js'
import { type Confirmation, confirm, Dialog } from '../../ui/dialog.js'

const CONFIRMATIONS = {
  TRIGGER: {
    action: 'Run now',
    body: 'It starts an actor now, even if the last one is still active.',
    done: 'An actor is being started.',
  },
  PAUSE: {
    action: 'Pause',
    body: 'All ticks are skipped until you resume it. Its actors keep running.',
    reason: 'required',
  },
  RESUME: {
    action: 'Resume',
    body: 'It continues with the next tick. Those during the pause stay skipped.',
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

const PLAN = requiring({
  cron: { title: 'Pattern', type: 'string', description: 'Minute, hour, day of month, month, day of week' },
  timeZone: { title: 'Time zone', type: 'string' },
  overlap: { title: 'While the last actor is active', enum: ['skip', 'queue', 'allow'] },
  missed: { title: 'Ticks missed in downtime', enum: ['last', 'all', 'skip'] },
  input: { title: 'Input', type: 'object' },
})

interface Props {
  readonly address: string
  readonly plan: SchedulePlan
  readonly isPaused: boolean
}

/**
 * Shows the buttons of a schedule. Each of them sends the schedule an event. A button's `verb` is not called: it only
 * names a verb that needs the same role, so that the button is disabled for a user without that role.
 */
export function ScheduleOperations({ address, plan, isPaused }: Props) {
  const { key } = idOf(address)
  const { type, pattern, ...options } = plan
  const commands = useCommands()
  const [dialog, setDialog] = useState<'edit' | 'backfill'>()
  const close = () => setDialog(undefined)
  const ask = (event: keyof typeof CONFIRMATIONS) => () => {
    confirm({
      ...CONFIRMATIONS[event],
      title: event === 'TRIGGER' ? `Run ${key} now?` : `${CONFIRMATIONS[event].action} ${key}?`,
      run: reason => commands.send(address, { type: event, ...(reason && { reason }) }),
    })
  }
  const edit = async (fields: unknown) => {
    const { cron, timeZone, input, missed, overlap } = Object(fields)
    const event: ScheduleEvent = {
      type: 'SET',
      plan: { pattern: { cron, timeZone }, type, input, missed, overlap },
    }
    // An unchanged plan is not handled, which is no failure.
    await commands.call('send', { address, event })
    close()
  }
  const backfill = async (fields: unknown) => {
    const [from, to] = [Date.parse(Object(fields).from), Date.parse(Object(fields).to)]
    if (from > to) throw new Error('the period ends before it begins')
    const { rerun } = fields as { rerun?: boolean }
    await commands.send(address, { type: 'BACKFILL', id: `${from}-${to}`, from, to, ...(rerun && { rerun }) })
    close()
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
        <Dialog title={`Backfill ${key}`} onClose={close}>
          <p>It starts an actor for each past tick of this period that has none, both ends included.</p>
          <SchemaForm schema={PERIOD} submitLabel="Backfill" onSubmit={backfill} onCancel={close} />
        </Dialog>
      )}
      {dialog === 'edit' && (
        <Dialog title={`Edit ${key}`} onClose={close}>
          <p>The change lasts until your program sets this schedule again.</p>
          <SchemaForm
            schema={PLAN}
            initial={{ ...pattern, ...options }}
            submitLabel="Save"
            onSubmit={edit}
            onCancel={close}
          />
        </Dialog>
      )}
    </>
  )
}
