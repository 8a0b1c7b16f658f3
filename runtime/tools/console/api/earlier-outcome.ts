/**
 * Finds out what became of a dead letter or a call in doubt that is gone when a request for it is repeated. Such a
 * request has no command id by which its actor could recognize it, but the audit log has recorded its effect.
 */
import type { AuditView } from '#actors/contract/audit.ts'
import type { DeadLetterView } from '#actors/contract/views.ts'
import { idOf, typeOf } from '#actors/model/address.ts'
import { call } from './client.ts'
import { membersWithin } from './members.ts'

/** The number of an actor's latest audit records, and of its letters in one problem, that are searched. */
const SEARCHED_MAX = 1_000

export interface Removal {
  readonly address: string
  /** The id of the dead letter. */
  readonly id?: string
  /** The id of the call in doubt. */
  readonly call?: string
}

/**
 * Returns whether the audit log shows that the verb has taken effect.
 * @throws if a retried letter has failed again, or if another operation has removed the letter
 */
export async function hasTakenEffect(verb: string, removal: Removal): Promise<boolean> {
  const { address, id, call: callId } = removal
  const { type, key } = idOf(address)
  const ending = id === undefined ? `: call ${callId}` : `dead letter ${withoutShard(id)}`
  // `authorize` may refuse a single verb.
  const records = await call('audit', { type, key, limit: SEARCHED_MAX }).catch(error =>
    error.status === 403 ? [] : Promise.reject(error),
  )
  const record = records.find(one => one.address === address && one.detail?.endsWith(ending))
  if (record === undefined) return false
  if (record.operation !== verb) {
    const how = record.operation === 'dropDeadLetter' ? 'dropped' : 'retried'
    throw new Error(`this dead letter was ${how} meanwhile, so this request changed nothing`)
  }
  const successor = verb === 'retryDeadLetter' ? await successorOf(address, id!, record) : undefined
  if (successor === undefined) return true
  throw new Error(`your earlier request had arrived, and the retry has failed: ${successor.error.message}`)
}

/** Returns the dead letter that a retry has left in place of the letter `id`, if there is one. */
async function successorOf(
  address: string,
  id: string,
  retry: AuditView,
): Promise<DeadLetterView | undefined> {
  const { problems } = await call('problems', { type: typeOf(address) })
  for (const problem of problems.filter(({ kind }) => kind === 'deadLetter')) {
    const members = await membersWithin(address, problem, SEARCHED_MAX)
    for (const member of members.filter(one => one.address === address && one.at >= retry.at)) {
      const letter = await call('deadLetter', { id: member.letter! })
      if (letter === undefined) continue
      // A letter that replaces a double click does not name the retried letter, but has the time of the retry.
      const { redriven } = letter.command as { readonly redriven?: string }
      if (redriven === undefined ? letter.at === retry.at : redriven === withoutShard(id)) return letter
    }
  }
  return undefined
}

/** In a cluster, clients know a letter as `<shard>.<id>`, whereas records have only the second part. */
function withoutShard(id: string): string {
  return id.replace(/^\d+\./, '')
}
