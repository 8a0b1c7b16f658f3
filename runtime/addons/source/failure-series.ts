/**
 * Counts the messages in a row that a source could not route. A long series probably comes from a fault in `route`, so
 * the source stops. But if all of them have one subject, and `route` has worked for another, the fault is probably in
 * that subject's publisher, such as one broken device. The source then goes on for the sake of the others.
 *
 * Subjects are stored as digests, because a subject may name a customer, and no erasure reaches a source's state.
 */

import { digest } from '#actors/codec/digest.ts'
import type { SourceState } from '#actors/model/commit.ts'
import type { RawMessage } from '#cluster/index.ts'

/** The length at which a series stops the source. */
const THROWS_MAX = 100
/** Of two different subjects, at least one differs from that of any series. */
const ROUTED_SUBJECTS_MAX = 2

export type FailureSeries = Pick<SourceState, 'throws' | 'throwsSince' | 'throwsSubject' | 'routedSubjects'>

export function stopsSource({ throws, throwsSubject, routedSubjects = [] }: FailureSeries): boolean {
  const isOfOnePublisher =
    throwsSubject !== undefined && routedSubjects.some(routed => routed !== throwsSubject)
  return throws >= THROWS_MAX && !isOfOnePublisher
}

export function afterFailure(series: FailureSeries, { subject, time }: RawMessage): FailureSeries {
  const own = digest(subject)
  if (series.throws === 0) return { ...series, throws: 1, throwsSince: time, throwsSubject: own }
  return {
    ...series,
    throws: series.throws + 1,
    throwsSubject: series.throwsSubject === own ? own : undefined,
  }
}

export function afterSuccess(series: FailureSeries, { subject }: RawMessage): FailureSeries {
  const { throws, routedSubjects = [] } = series
  if (routedSubjects.length < ROUTED_SUBJECTS_MAX)
    return { ...series, throws: 0, routedSubjects: [...new Set([...routedSubjects, digest(subject)])] }
  return throws === 0 ? series : { ...series, throws: 0 }
}
