/** Lets the filter Retrying find what Problems counts. The index behind `retrying` knows neither children nor attempts that run. */
import type { Input } from '../../../../../actors/contract/contract.js'
import { useQuery } from '../../api/queries.js'
import { formatCount, plural } from '../../ui/text.js'
import type { Filter } from './search.js'

/** A further condition is checked on each member of the problems, so with more of them the index is asked. */
const SEARCHED_MAX = 1_000

interface Retrying {
  /** Replaces these fields of the list's input. */
  readonly page?: Input<'list'>
  /** @param isAll whether the rows are the only page */
  title?(rows: number, isAll: boolean): string
  readonly notice?: string
}

export function useRetrying({ retrying = false, type, ...others }: Filter): Retrying {
  const problems = useQuery('problems', { type }, { enabled: retrying }).data?.problems ?? []
  // A cluster refuses it until all members read format 6.
  const probe = useQuery(
    'list',
    { type, problem: 'retrying', limit: 1 },
    { enabled: retrying, everyMs: false },
  )
  if (!retrying) return {}
  const total = problems.reduce((sum, { kind, count }) => sum + (kind === 'retrying' ? count : 0), 0)
  const isNarrowed = Object.values(others).some(one => one !== undefined)
  if ((isNarrowed && total > SEARCHED_MAX) || (probe.error !== undefined && !probe.isLoaded))
    return {
      notice: `${formatCount(total)} activities are retrying. This search leaves out those of children, and those whose attempt runs now.`,
    }
  return {
    page: { problem: 'retrying', retrying: undefined },
    title(rows, isAll) {
      const actors = isAll ? plural(rows, 'actor') : 'Actors'
      return isNarrowed || total === 0
        ? actors
        : `${actors} with ${plural(total, 'retrying activity', 'retrying activities')}`
    },
  }
}
