/** What `system` and `doctor` say about the pass that checks the waiting actors after a start. */

import type { DeployPassView, Finding, SystemView } from '#actors/contract/system.ts'

export const DEPLOY_PASS = 'deploy pass'

/** The field `deployPasses` of a response, which is absent once all passes have ended. */
export function listedPasses(
  views: readonly (DeployPassView | undefined)[],
): Pick<SystemView, 'deployPasses'> {
  const deployPasses = views.filter(view => view !== undefined)
  return deployPasses.length === 0 ? {} : { deployPasses }
}

export function passFindings({ deployPasses = [] }: SystemView): Finding[] {
  if (deployPasses.length === 0) return []
  const sumOf = (field: 'visited' | 'total') => deployPasses.reduce((sum, view) => sum + view[field], 0)
  const since = new Date(Math.min(...deployPasses.map(view => view.since))).toISOString()
  const elsewhere = [...new Set(deployPasses.flatMap(view => view.elsewhere))]
  const waiting =
    elsewhere.length === 0
      ? ''
      : `, and leaves out ${elsewhere.join(', ')} while another member has that code`
  return [
    {
      about: DEPLOY_PASS,
      verdict: 'note',
      found: `has checked ${sumOf('visited')} of ${sumOf('total')} waiting actors since ${since}${waiting}`,
      advice: "until it ends, an actor may lack an added timer, or be missing from 'perdure problems'",
    },
  ]
}
