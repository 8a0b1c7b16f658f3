/** Dialogs, confirmations, and the messages that report what an action did. */
import './dialog.css'
import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useAction } from '../api/queries.js'
import { Button, type Tone } from './controls.js'
import { Icon } from './icon.js'
import { ActionError } from './states.js'
import { Text } from './text.js'

const TOAST_MS = 6_000

/** A modal dialog, open while it is rendered. */
export function Dialog({
  title,
  onClose,
  children,
}: {
  title: string
  onClose(): void
  children: ComponentChildren
}) {
  const element = useRef<HTMLDialogElement>(null)
  const id = useId()
  useLayoutEffect(() => {
    const dialog = element.current!
    dialog.showModal()
    // Closing it before it is removed returns the focus to where it was.
    return () => dialog.close()
  }, [])
  return (
    <dialog
      ref={element}
      class="dialog"
      aria-labelledby={id}
      onClose={event => event.currentTarget.isConnected && onClose()}
    >
      <div class="stack">
        <h2 id={id}>
          <Text>{title}</Text>
        </h2>
        {children}
      </div>
    </dialog>
  )
}

export interface Confirmation {
  /** A question: `Terminate order/o-1?` */
  readonly title: string
  /** What will happen. */
  readonly body: ComponentChildren
  /** The text of the button: `Terminate`. */
  readonly action: string
  /** It cannot be undone. */
  readonly isDangerous?: boolean
  /** Whether it asks for a reason. */
  readonly reason?: 'required' | 'optional'
  /** If it fails, the dialog stays open with the error. `reason` is empty if none was given. */
  run(reason: string): Promise<unknown>
  /** The message after it has succeeded. */
  readonly done?: string
}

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
  const running = useAction(run)
  const close = () => {
    if (asked.value === confirmation) asked.value = undefined
  }
  const submit = async (event: Event) => {
    event.preventDefault()
    if (running.isPending || !(await running.run(text.trim()))) return
    close()
    if (done !== undefined) toast(done)
  }
  return (
    <Dialog title={title} onClose={close}>
      <form class="stack" onSubmit={submit}>
        <div class="stack">{body}</div>
        {reason && (
          <label class="field">
            {reason === 'required' ? 'Reason' : 'Reason (optional)'}
            <input
              required={reason === 'required'}
              pattern=".*\S.*"
              value={text}
              onInput={event => setText(event.currentTarget.value)}
            />
          </label>
        )}
        <ActionError error={running.error} />
        <div class="dialog-actions">
          <Button onClick={close}>Back</Button>
          <Button type="submit" variant={isDangerous ? 'danger' : 'primary'} isPending={running.isPending}>
            {action}
          </Button>
        </div>
      </form>
    </Dialog>
  )
}

const toasts = signal<readonly { readonly text: string; readonly tone: Tone }[]>([])

export function toast(text: string, tone: Tone = 'success'): void {
  const one = { text, tone }
  toasts.value = [...toasts.value.slice(-2), one]
  setTimeout(() => {
    toasts.value = toasts.value.filter(other => other !== one)
  }, TOAST_MS)
}

/** The layout renders this once. */
export function Overlays() {
  return (
    <>
      {asked.value && <Confirm key={asked.value} confirmation={asked.value} />}
      <div class="toasts" role="status">
        {toasts.value.map(one => (
          <div key={one} class="toast" data-tone={one.tone}>
            <Icon name={one.tone === 'success' ? 'check' : 'alert'} />
            <Text>{one.text}</Text>
          </div>
        ))}
      </div>
    </>
  )
}
