/** The bar in the view Find that names the problem whose actors are listed. */
import './problems.css'
import { useQuery } from '../../api/queries.js'
import { href, setParameters } from '../../links.js'
import { Button } from '../../ui/controls.js'
import { plural, Text } from '../../ui/text.js'
import { KINDS } from './kinds.js'
import { RetryAll } from './retry-all.js'

export function ProblemFilter({ id, type }: { id: string; type: string | undefined }) {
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
      {problem && <RetryAll problem={problem} />}
      <Button
        variant="quiet"
        icon="close"
        aria-label="Remove this filter"
        onClick={() => setParameters({ problem: undefined, after: undefined })}
      />
    </div>
  )
}
