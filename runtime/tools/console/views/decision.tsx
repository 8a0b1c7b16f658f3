/** What the dialogs about one actor share: their request is for the state that was shown when the dialog opened. */
import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { Target } from '#actors/contract/decide-each.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { seenOf } from '#actors/model/seen.ts'
import { type Confirmation, Consent, confirm } from '../ui/dialog.tsx'

export interface Decision {
  /** The actor as it was when the dialog opened. */
  readonly actor: ActorView
  apply<Result>(send: (target: Target) => Promise<Result>): Promise<Result>
  /** Appears after a refusal, since an actor that changes all the time could otherwise not be operated. */
  Override(): ComponentChildren
}

function decisionOn(actor: ActorView): Decision {
  const [hasChanged, isOverridden] = [signal(false), signal(false)]
  return {
    actor,
    apply: send =>
      send({ address: actor.id, seen: isOverridden.value ? undefined : seenOf(actor) }).catch(error => {
        if (error.details?.hasChanged) hasChanged.value = true
        throw error
      }),
    Override: () =>
      hasChanged.value && (
        <Consent label="Go ahead, whatever its state is now" given={isOverridden}>
          Go back to see what has changed. Choose this only for an actor that changes all the time.
        </Consent>
      ),
  }
}

export function useDecision(actor: ActorView): Decision {
  return useState(() => decisionOn(actor))[0]
}

export interface ActorConfirmation extends Omit<Confirmation, 'run'> {
  run(target: Target, reason: string): Promise<unknown>
}

export function confirmOn(actor: ActorView, { body, run, ...confirmation }: ActorConfirmation): void {
  const { apply, Override } = decisionOn(actor)
  confirm({
    ...confirmation,
    body: (
      <>
        {body}
        <Override />
      </>
    ),
    run: reason => apply(target => run(target, reason)),
  })
}
