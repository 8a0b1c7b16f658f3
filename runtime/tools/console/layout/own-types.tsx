/** Keeps a caller who may see only some types to the views of those. */
import type { ComponentChildren } from 'preact'
import { useEffect } from 'preact/hooks'
import { BUILT_IN_PREFIX } from '#actors/model/address.ts'
import { useCaller, useOwnTypes, useProblems } from '../api/runtime.ts'
import { href, parameters, path, setParameters } from '../links.ts'
import { Loading } from '../ui/states.tsx'

/** The views that show all types, each with the parameter of its link that limits it to one type. */
const TYPE_PARAMETERS: ReadonlyMap<string, string> = new Map([
  ['/problems', 'type'],
  ['/find', 'type'],
  ['/audit', 'actor'],
])

/**
 * Limits such a view to one of the caller's types, if the caller may not see all. It chooses the type with the largest
 * problem, or else the first.
 */
export function WithOwnType({ children }: { children: ComponentChildren }) {
  const [caller, problems] = [useCaller(), useProblems()]
  const first = caller.data?.types?.find(type => !type.startsWith(BUILT_IN_PREFIX))
  const name = TYPE_PARAMETERS.get(path.value)
  const isOfAll = name !== undefined && !parameters.value.has(name)
  useEffect(() => {
    if (isOfAll && first !== undefined && (problems.isLoaded || problems.error))
      setParameters({ [name]: problems.data?.problems[0]?.type ?? first })
  })
  // `first` is undefined for a caller who may see all types. For others the view would be refused, so it is held back
  // until the effect has put a type into the link, and also while the caller is not known yet.
  return isOfAll && (first !== undefined || !(caller.isLoaded || caller.error)) ? <Loading /> : children
}

/** Links to the views that would be refused. */
export function useRefusedLinks(): string[] {
  const types = useOwnTypes()
  if (types === undefined) return []
  return [
    href.system(),
    ...(types.includes('perdure:schedule') ? [] : [href.schedules()]),
    ...(types.includes('perdure:batch') ? [] : [href.batches()]),
  ]
}
