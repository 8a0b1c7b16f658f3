/** A parcel waits in a state whose `invoke` an import or an edit has not begun. It makes its call only after `begin`, and under one key. */
import type { AnyStateMachine } from 'xstate'
import { STORAGE_MS } from './actors/machines.ts'
import type { Scene } from './scene.ts'

type Move = () => Promise<unknown>

/** @param edit deploys the edit. Without it, the parcel is imported. */
export async function beginWork(scene: Scene, edit: Move | undefined, meanwhile: Move): Promise<string> {
  const { host, outside, findings } = scene
  const key = scene.newId('parcel')
  const handle = () => host.client.actor(host.definitions.parcel, key)
  const keys = () => new Set(outside.calls.filter(({ step }) => step === key).map(call => call.key)).size
  const machine = host.definitions.parcel.machine as AnyStateMachine
  const snapshot = machine.resolveState({ value: 'sent', context: { step: key } })
  await host.awaited(edit ? handle().start(key) : handle().start(undefined, { snapshot }))
  await edit?.()
  const isRefused = edit !== undefined && !host.code.isEdited
  await host.awaited(handle().send({ type: 'SCAN' }))
  await meanwhile()
  if (keys() > 0) findings.push(`promise 2: ${key} has begun its call by itself`)
  for (const _ of isRefused ? [] : [1, 2]) {
    await host.awaited(handle().upgrade({ begin: true }))
    await meanwhile()
  }
  // Late calls of other actors may hold all slots.
  if (!isRefused && !outside.isLate)
    await host.awaited(handle().waitFor(state => Object(state).context.isPaid === true))
  if (keys() > 1) findings.push(`promise 2: ${key} has made its call under ${keys()} keys`)
  await host.awaited(handle().send({ type: 'DELIVER' }))
  return `parcel/${key} begins its work after an ${edit ? 'edit' : 'import'}: ${keys()} call`
}

/** A parcel waits in a state to which an edit adds an `after`. It must end without any command, and not too early. */
export async function gainTimer(scene: Scene, edit: Move, meanwhile: Move): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('parcel')
  const handle = () => host.client.actor(host.definitions.parcel, key)
  await host.awaited(handle().start(key))
  await host.awaited(handle().send({ type: 'STORE' }))
  const editedAt = Date.now()
  await edit()
  if (!host.code.isEdited) {
    await host.awaited(handle().send({ type: 'DELIVER' }))
    return `parcel/${key} gains no timer, since the edit was refused`
  }
  await meanwhile()
  await host.awaited(handle().waitFor('done'))
  if (Date.now() - editedAt < STORAGE_MS) findings.push(`promise 4: ${key} has expired before its time`)
  return `parcel/${key} has ended by the timer that an edit has added`
}
