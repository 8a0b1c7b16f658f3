/** Refuses the start of a member beside one that cannot read any format that this release writes (written-format.ts). */

import { SetupError } from '#actors/errors/errors.js'
import type { Limits } from '#actors/limits/limits.js'
import { FIRST_FORMAT, OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.js'
import type { ClusterConnection } from '../connection/connection.js'
import type { Names } from '../connection/names.js'
import type { MemberInfo } from './member-record.js'
import { probeMember } from './unique-id.js'

type Announced = Pick<MemberInfo, 'id' | 'format'>

export function isTooOld({ format = FIRST_FORMAT }: Announced): boolean {
  return format < OLDEST_WRITTEN_FORMAT
}

/**
 * Refuses a start before the first heartbeat, which would make the running members change their standbys. The heartbeat
 * of a killed member stays until it is removed, so only a member that responds counts here. `Membership.join` waits
 * until the others have been removed.
 * @throws SetupError `ClusterRefused`
 */
export async function assertNoOlderMember(
  me: string,
  members: readonly Announced[],
  names: Names,
  deps: { readonly connection: ClusterConnection; readonly limits: Limits },
): Promise<void> {
  for (const member of members.filter(isTooOld))
    if ((await probeMember(member.id, names, deps)) === 'responds') throw olderMemberError(me, member)
}

export function olderMemberError(me: string, { id, format = FIRST_FORMAT }: Announced): SetupError {
  return new SetupError(
    'ClusterRefused',
    `member ${me} cannot join, because member ${id} runs an older release of Perdure, which reads formats up to ` +
      `${format}, and this release writes no format before ${OLDEST_WRITTEN_FORMAT}. Stop all members, and then start ` +
      'them on this release. To upgrade without a stop, first bring all members to 1.7, one release at a time',
    { member: id, reads: format },
  )
}
