/** Dialogs, confirmations, and the messages that report what an action did. */
import './dialog.css'
import { type Signal, signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Action, useAction } from '../api/queries.ts'
import { hasLostResponse, unfreeze } from '../api/unanswered.ts'
import { Button, type ButtonProps, Progress, type Tone } from './controls.tsx'
import { Icon } from './icon.tsx'
import { ActionError, messageOf } from './states.tsx'
import { formatCount, Text } from './text.tsx'

const TOAST_MS = 6_000

interface DialogProps {
  readonly title: string
  onClose(): void
  readonly children: ComponentChildren
}

/** An action that the page carries out in many requests. */
interface LongAction {
  readonly done: number
  readonly total: number
  /** What is counted, in the plural. */
  readonly units: string
  stop(): void
}

/** The long action of the open dialog. The dialog shows its progress, and stops the action when it closes. */
export const longAction = signal<LongAction | undefined>(undefined)

function LongActionProgress() {
  if (longAction.value === undefined) return null
  const { done, total, units, stop } = longAction.value
  return (
    <div class="dialog-progress">
      <span role="status">{`${formatCount(done)} of ${formatCount(total)} ${units}`}</span>
      <Button isSmall onClick={stop}>
        Stop
      </Button>
      <Progress value={done} max={total} label="Progress" />
    </div>
  )
}

/** Runs the action of a dialog's form. If the dialog is closed before the action fails, the error becomes a toast. */
export function useFormAction<Arguments extends unknown[]>(
  perform: (...given: Arguments) => Promise<unknown>,
): Action<Arguments> {
  const isClosed = useRef(false)
  useLayoutEffect(
    () => () => {
      isClosed.current = true
    },
    [],
  )
  return useAction((...given: Arguments) =>
    perform(...given).catch(error => {
      if (isClosed.current) toast(messageOf(error), 'danger')
      throw error
    }),
  )
}

/** A modal dialog, open while it is rendered. */
export function Dialog({ title, onClose, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null)
  const id = useId()
  useLayoutEffect(() => {
    const dialog = element.current!
    dialog.showModal()
    return () => {
      longAction.peek()?.stop()
      unfreeze()
      // Closing it before it is removed returns the focus to where it was.
      dialog.close()
    }
  }, [])
  return (
    <dialog
      ref={element}
      class="dialog"
      aria-labelledby={id}
      // The clean-up above also causes this event, but only after the element is removed. That event is ignored.
      onClose={event => event.currentTarget.isConnected && onClose()}
    >
      <div class="stack">
        <h2 id={id}>
          <Text>{title}</Text>
        </h2>
        {children}
        <LongActionProgress />
      </div>
    </dialog>
  )
}

interface ActionFormProps extends Omit<DialogProps, 'title'> {
  /** The text of the button. */
  readonly action: string
  readonly isDangerous?: boolean | undefined
  /** Runs the action. If that fails, the form shows the error. */
  run(): Promise<unknown>
  onDone?(): void
}

/** The fields of a dialog, with a button that runs its action and one that goes back. */
export function ActionForm({ action, isDangerous, run, onDone, onClose, children }: ActionFormProps) {
  const running = useFormAction(async () => run())
  const submit = async (event: Event) => {
    event.preventDefault()
    if (await running.run()) onDone?.()
  }
  return (
    <form class="stack" onSubmit={submit}>
      {children}
      <ActionError error={running.error} />
      <div class="dialog-actions">
        <Button onClick={onClose}>Back</Button>
        <Button type="submit" variant={isDangerous ? 'danger' : 'primary'} isPending={running.isPending}>
          {action}
        </Button>
      </div>
    </form>
  )
}

interface TextFieldProps {
  readonly label: string
  readonly isRequired: boolean
  readonly value: string
  onInput(value: string): void
}

export function TextField({ label, isRequired, value, onInput }: TextFieldProps) {
  return (
    <label class="field">
      {isRequired ? label : `${label} (optional)`}
      <input
        required={isRequired}
        pattern=".*\S.*"
        value={value}
        onInput={event => onInput(event.currentTarget.value)}
      />
    </label>
  )
}

interface ConsentProps {
  readonly label: string
  /** Gets the choice. Without it, the form cannot be sent until the box is checked. */
  readonly given?: Signal<boolean>
  readonly children: ComponentChildren
}

/** A checkbox by which the operator accepts a risk. */
export function Consent({ label, given, children }: ConsentProps) {
  const choose = (event: { readonly currentTarget: HTMLInputElement }) => {
    if (given) given.value = event.currentTarget.checked
  }
  return (
    <div class="notice stack consent" data-tone="warning" role="status">
      <label>
        <input type="checkbox" required={given === undefined} onChange={choose} />
        <strong>
          <Text>{label}</Text>
        </strong>
      </label>
      <p>{children}</p>
    </div>
  )
}

/**
 * A button that acts at once, or reads what its dialog needs. An error is a toast, since the button may be gone by
 * then.
 */
export function ActionButton({ run, ...rest }: ButtonProps & { run(): Promise<unknown> }) {
  const action = useAction(() => run().catch(error => toast(messageOf(error), 'danger')))
  return <Button {...rest} isPending={action.isPending} onClick={() => action.run()} />
}

export interface Confirmation {
  /** A question: `Terminate order/o-1?` */
  readonly title: string
  /** What will happen. */
  readonly body: ComponentChildren
  /** The text of the button: `Terminate`. */
  readonly action: string
  /** Whether the action cannot be undone. */
  readonly isDangerous?: boolean
  /** Whether it asks for a reason. */
  readonly reason?: 'required' | 'optional'
  /** Runs the action. If that fails, the dialog stays open with the error. `reason` is empty if none was given. */
  run(reason: string): Promise<unknown>
  /** The message after it has succeeded. */
  readonly done?: string
}

/** The confirmation that is open, if any. It is closed when the user goes to another view. */
const asked = signal<Confirmation | undefined>(undefined)
addEventListener('hashchange', () => {
  asked.value = undefined
})

export function confirm(confirmation: Confirmation): void {
  asked.value = confirmation
}

function Confirm({ confirmation }: { confirmation: Confirmation }) {
  const { title, body, action, isDangerous, reason, run, done } = confirmation
  const [text, setText] = useState('')
  const close = () => {
    if (asked.value === confirmation) asked.value = undefined
  }
  const onDone = () => {
    close()
    if (done !== undefined) toast(done)
  }
  return (
    <Dialog title={title} onClose={close}>
      <ActionForm {...{ action, isDangerous, onDone }} run={() => run(text.trim())} onClose={close}>
        <div class="stack">{body}</div>
        {reason && (
          <TextField label="Reason" isRequired={reason === 'required'} value={text} onInput={setText} />
        )}
      </ActionForm>
    </Dialog>
  )
}

const toasts = signal<readonly { readonly text: string; readonly tone: Tone }[]>([])

export function toast(text: string, tone: Tone = 'success'): void {
  const added = { text, tone }
  // At most three toasts are shown at once.
  toasts.value = [...toasts.value.slice(-2), added]
  setTimeout(() => {
    toasts.value = toasts.value.filter(other => other !== added)
  }, TOAST_MS)
}

/** Shows the open confirmation and the toasts. The layout renders this component once. */
export function Overlays() {
  return (
    <>
      {asked.value && <Confirm key={asked.value} confirmation={asked.value} />}
      <div class="toasts" role="status">
        {hasLostResponse.value && (
          <div class="toast toast-frozen" data-tone="warning">
            <Icon name="alert" />
            <span>A response was lost, so the page stays as it was. Press the same button again.</span>
            <Button isSmall onClick={unfreeze}>
              Refresh
            </Button>
          </div>
        )}
        {toasts.value.map(toast => (
          <div key={toast} class="toast" data-tone={toast.tone}>
            <Icon name={toast.tone === 'success' ? 'check' : 'alert'} />
            <Text>{toast.text}</Text>
          </div>
        ))}
      </div>
    </>
  )
}
