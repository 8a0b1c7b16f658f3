/** An edit changes no past state of the account, unless that state is marked as inferred. */
import { isDeepStrictEqual } from 'node:util'
import { PerdureError } from '#runtime/index.ts'
import { ACCOUNT } from './actors/parts.ts'
import type { Scene } from './scene.ts'

export async function keepsPast(scene: Scene, edit: () => Promise<string>): Promise<string> {
  const account = scene.actors.find(({ key }) => key === ACCOUNT)
  // Its history may be pruned, or missing after a restore.
  const read = async (atSeq?: number) =>
    account &&
    scene.host.awaited(scene.stateOf(account, atSeq)).catch(error => {
      if (!(error instanceof PerdureError)) throw error
      return undefined
    })
  const atSeq = Math.floor(((await read())?.seq ?? 0) / 2)
  const before = await read(atSeq)
  const line = await edit()
  const after = await read(atSeq)
  const isProven = [before, after].every(state => state !== undefined && !Object(state).inferred)
  if (isProven && !isDeepStrictEqual(before!.context, after!.context))
    scene.findings.push(`promise 1: an edit has changed the state of the account after entry ${atSeq}`)
  return line
}
