/** What a view shows in place of data: that it loads, that there is none, that it failed. Each says what to do. */
import './view.css'
import type { ComponentChildren } from 'preact'
import { ApiError } from '../api/client.ts'
import type { Query } from '../api/queries.ts'
import { Button, type Tone } from './controls.tsx'
import { Icon, type IconName } from './icon.tsx'
import { Text } from './text.tsx'

/** Shows a query's data once it is there. If a later request fails, the data stays, below a notice. */
export function Loaded<Data>({
  query,
  children,
}: {
  query: Query<Data>
  children: (data: Data) => ComponentChildren
}) {
  const { error, isLoaded, data, refetch } = query
  if (!isLoaded) return error === undefined ? <Loading /> : <Failed error={error} retry={refetch} />
  // A lost connection needs no notice here, because the layout shows one.
  const isReported = error instanceof ApiError && error.status === 0
  return (
    <>
      {error !== undefined && !isReported && (
        <Notice tone="warning">
          This may be out of date: <Text>{error.message}</Text>
        </Notice>
      )}
      {children(data as Data)}
    </>
  )
}

export function Loading() {
  return (
    <div class="state state-loading" role="status">
      <span class="spinner" />
      Loading…
    </div>
  )
}

interface EmptyProps {
  readonly title: string
  readonly icon?: IconName
  readonly tone?: Tone
  /** Advice on what the user can do. */
  readonly children?: ComponentChildren
  readonly action?: ComponentChildren
}

export function Empty({ title, icon = 'search', tone = 'neutral', children, action }: EmptyProps) {
  return (
    <div class="state" data-tone={tone}>
      <span class="state-icon">
        <Icon name={icon} />
      </span>
      <strong>{title}</strong>
      {children && <p class="muted">{children}</p>}
      {action}
    </div>
  )
}

export function Failed({
  title = 'This cannot be shown',
  error,
  retry,
}: {
  title?: string
  error: unknown
  retry?: () => void
}) {
  return (
    <div role="alert">
      <Empty
        title={title}
        icon="alert"
        tone="danger"
        action={retry && <Button onClick={retry}>Try again</Button>}
      >
        <Text lines>{messageOf(error)}</Text>
      </Empty>
    </div>
  )
}

export function Notice({ tone = 'info', children }: { tone?: Tone; children: ComponentChildren }) {
  return (
    <div class="notice" data-tone={tone} role={tone === 'danger' ? 'alert' : 'status'}>
      {children}
    </div>
  )
}

/** The error of an action, if it has one. */
export function ActionError({ error }: { error: unknown }) {
  if (error === undefined) return null
  return (
    <Notice tone="danger">
      <Text lines>{messageOf(error)}</Text>
    </Notice>
  )
}

export function messageOf(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  // The first word is capitalized only if it is a plain word, so that an address or a name from code keeps its case.
  const sentence = message.replace(/^[a-z](?=[a-z]* )/, letter => letter.toUpperCase())
  return error instanceof ApiError && error.status === 0 ? `${sentence} Check that it is running.` : sentence
}
