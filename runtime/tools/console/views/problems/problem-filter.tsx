/** The bar in the view Find that names the problem whose actors are listed. */
import './problems.css'
import { useQuery } from '../../api/queries.ts'
import { href, setParameters } from '../../links.ts'
import { Button } from '../../ui/controls.tsx'
import { plural, Text } from '../../ui/text.tsx'
import type { Search } from '../find/search.ts'
import { KINDS } from './kinds.ts'
import { ActOnAll } from './retry-all.tsx'

export function ProblemFilter({ id, search }: { id: string; search: Search }) {
  const { type, ...others } = search.filter
  const isNarrowed = Object.values(others).some(value => value !== undefined)
  const problem = useQuery('problems', { type }).data?.problems.find(problem => problem.id === id)
  const cause = problem && [problem.name, problem.message, problem.detail].filter(Boolean).join(' · ')
  return (
    <div class="card row problem-filter">
      <p>
        Only actors with{' '}
        <a href={href.problems({ type, open: id })}>
          <Text>{cause ?? `the problem ${id}`}</Text>
        </a>
        {problem && ` (${plural(problem.count, KINDS[problem.kind].unit)})`}
      </p>
      {/* A search that is only half typed would find too many. */}
      {problem && search.problem === undefined && (
        <ActOnAll
          problem={problem}
          search={isNarrowed ? { ...search.filter, withChildren: true } : undefined}
        />
      )}
      <Button
        variant="quiet"
        icon="close"
        aria-label="Remove this filter"
        onClick={() => setParameters({ problem: undefined, after: undefined })}
      />
    </div>
  )
}
