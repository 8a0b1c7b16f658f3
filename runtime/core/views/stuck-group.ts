/** Describes a consumer group's problem, for the command line and the console. */

import type { StuckGroup } from '#actors/contract/problems.ts'

export function stuckGroupText({ name, type, retrying, isFull }: StuckGroup): string {
  const waiting = isFull ? 'is full, so all later events wait' : 'later events of the same actors wait'
  return `'${name}' is retrying ${retrying} ${retrying === 1 ? 'event' : 'events'} of '${type}', and ${waiting}`
}
