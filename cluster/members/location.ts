/**
 * Where members run, by host and zone. Members in one place may fail together, so a shard's standby should be far from
 * its owner.
 */
import { inspect } from 'node:util'
import { SetupError } from '#actors/errors/errors.ts'

export interface Location {
  readonly host?: string | undefined
  readonly zone?: string | undefined
}

/** Whether two members are in different zones. Unless both name one, their hosts are compared. */
export function areApart(a: Location, b: Location): boolean {
  return a.zone !== undefined && b.zone !== undefined ? a.zone !== b.zone : a.host !== b.host
}

/** The higher it is, the less likely both are lost together. Within one zone, another host is still better than the same. */
export function distance(a: Location, b: Location): number {
  return areApart(a, b) ? 2 : Number(a.host !== b.host)
}

/** @throws SetupError `InvalidDefinition` */
export function assertZone(zone: unknown): void {
  if (zone !== undefined && (typeof zone !== 'string' || zone === ''))
    throw new SetupError(
      'InvalidDefinition',
      `cluster.zone: expected a string that is not empty, found ${inspect(zone)}`,
    )
}
