/** What the views of a schedule and of a batch share. Both are actors of built-in types. */
import type { ComponentChildren } from 'preact'
import type { ActorView, PendingView } from '#actors/contract/views.ts'
import { useChanges, useQuery } from '../api/queries.ts'
import { href } from '../links.ts'
import { Empty, Loaded } from '../ui/states.tsx'
import { View } from '../ui/view.tsx'
import { Status } from './actor/status.tsx'

interface BuiltInProps {
  readonly address: string
  readonly kind: 'schedule' | 'batch'
  children(actor: ActorView): ComponentChildren
}

export function BuiltIn({ address, kind, children }: BuiltInProps) {
  useChanges(address)
  return (
    <Loaded query={useQuery('get', { address })}>
      {actor =>
        actor === undefined ? (
          <View title="Not found">
            <Empty title={`There is no such ${kind}`}>
              It was never started, or it was erased or removed by retention.
            </Empty>
          </View>
        ) : (
          children(actor)
        )
      }
    </Loaded>
  )
}

export function HistoryLinks({ address }: { address: string }) {
  return (
    <span class="row">
      <a href={href.actor(address, { history: true })}>History</a>·
      <a href={href.audit({ actor: address })}>Audit log</a>
    </span>
  )
}

/** Shows why a schedule or a batch has ended early or cannot go on, with the buttons that help. */
export function Interruption({ actor, isPaused = false }: { actor: ActorView; isPaused?: boolean }) {
  const { status } = actor
  // The page of a batch shows its quarantine itself, as a pause.
  const quarantine = isPaused ? undefined : actor.quarantine
  // A pause holds the result of a running step, which is no fault.
  const isFault = ({ error, state }: PendingView) => error !== undefined || (state === 'parked' && !isPaused)
  const pending = actor.pending?.filter(isFault) ?? []
  if (status === 'done' || (status === 'active' && quarantine === undefined && pending.length === 0))
    return null
  return (
    <Status actor={{ ...actor, quarantine, pending, timers: [] }} rows={[]} events={[]} onSend={() => {}} />
  )
}
