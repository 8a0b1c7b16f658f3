/** Buttons, badges and progress bars. */
import './controls.css'
import type { ButtonHTMLAttributes, ComponentChildren } from 'preact'
import type { VerbName } from '#actors/contract/contract.ts'
import { useRefusal } from '../api/runtime.ts'
import { Icon, type IconName } from './icon.tsx'

export type Tone = 'neutral' | 'info' | 'success' | 'warning' | 'danger'

export interface ButtonProps extends Omit<ButtonHTMLAttributes<HTMLButtonElement>, 'icon' | 'class'> {
  /** Use `primary` at most once in a view or dialog, and `danger` for what cannot be undone. */
  readonly variant?: 'primary' | 'danger' | 'quiet'
  /**
   * The verb that the button leads to, if that verb changes something. Where the verb would be refused, the button is
   * disabled and shows the reason.
   */
  readonly verb?: VerbName
  readonly icon?: IconName
  readonly isSmall?: boolean
  /** Shows a spinner and ignores clicks, but keeps the focus. */
  readonly isPending?: boolean
}

export function Button({ verb, ...rest }: ButtonProps) {
  return verb === undefined ? <PlainButton {...rest} /> : <VerbButton verb={verb} {...rest} />
}

function VerbButton({ verb, ...rest }: ButtonProps) {
  const refusal = useRefusal(verb!)
  return (
    <PlainButton verb={verb} {...rest} {...(refusal !== undefined && { disabled: true, title: refusal })} />
  )
}

function PlainButton({ verb, variant, icon, isSmall, isPending, children, onClick, ...rest }: ButtonProps) {
  // The second click of a double click is ignored. `isPending` is not enough, since the action may be over by then.
  const isRepeat = ({ detail }: MouseEvent) => detail > 1 && (verb !== undefined || rest.type === 'submit')
  return (
    <button
      type="button"
      {...rest}
      class={isSmall ? 'button button-small' : 'button'}
      data-variant={variant}
      aria-disabled={isPending || undefined}
      onClick={event => (isPending || isRepeat(event) ? event.preventDefault() : onClick?.(event))}
    >
      {isPending ? <span class="spinner" /> : icon && <Icon name={icon} />}
      {children}
    </button>
  )
}

export function Badge({ tone = 'neutral', children }: { tone?: Tone; children: ComponentChildren }) {
  return (
    <span class="badge" data-tone={tone}>
      {children}
    </span>
  )
}

export const STATUSES = {
  active: { label: 'Active', tone: 'info' },
  done: { label: 'Done', tone: 'success' },
  error: { label: 'Failed', tone: 'danger' },
  stopped: { label: 'Stopped', tone: 'neutral' },
} as const

export function StatusBadge({ status }: { status: keyof typeof STATUSES }) {
  return <Badge tone={STATUSES[status].tone}>{STATUSES[status].label}</Badge>
}

export function Progress({ value, max, label }: { value: number; max: number; label: string }) {
  return <progress class="progress" value={value} max={Math.max(max, value, 1)} aria-label={label} />
}
