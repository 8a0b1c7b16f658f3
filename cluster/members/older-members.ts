/** Refuses a member's start beside one that cannot read any format that this release writes (written-format.ts). */

import { SetupError } from '#actors/errors/errors.ts'
import { FIRST_FORMAT, OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import type { ClusterDeps } from '../streams/cluster-deps.ts'
import type { MemberInfo } from './member-record.ts'
import { findRunningMember, isDisconnected } from './unique-id.ts'

type Announced = Pick<MemberInfo, 'id' | 'format'>

export function isTooOld({ format = FIRST_FORMAT }: Announced): boolean {
  return format < OLDEST_WRITTEN_FORMAT
}

/**
 * Refuses a start before the first heartbeat, which would make the running members change their standbys. The heartbeat
 * of a killed member does not count here. `Membership.join` waits until that has been removed.
 * @throws SetupError `ClusterRefused`
 */
export async function assertNoOlderMember(
  me: string,
  members: readonly Announced[],
  deps: ClusterDeps,
): Promise<void> {
  const running = await Promise.all(
    members
      .filter(isTooOld)
      .map(({ id }) => findRunningMember(id, () => isDisconnected(id, deps.layout.names, deps), deps)),
  )
  // When all members are upgraded at once, a successor may have taken over the id meanwhile.
  const older = running.find(member => member !== undefined && isTooOld(member))
  if (older !== undefined) throw olderMemberError(me, older)
}

export function olderMemberError(me: string, { id, format = FIRST_FORMAT }: Announced): SetupError {
  return new SetupError(
    'ClusterRefused',
    `member ${me} cannot join, because member ${id} runs an older release of Perdure, which reads formats up to ` +
      `${format}, and this release writes no format before ${OLDEST_WRITTEN_FORMAT}. Stop all members, and then start ` +
      'them on this release. To upgrade without a stop, first bring all members to 2.0, one release at a time',
    { member: id, reads: format },
  )
}
