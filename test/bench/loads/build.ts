/** The build of Perdure that is measured. */
import * as perdure from 'perdure'
import type { Setting } from './cases.ts'

export function start(
  { path, servers }: Setting,
  options: Pick<perdure.RuntimeOptions, 'actors' | 'queues' | 'services' | 'limits'>,
): Promise<perdure.Runtime> {
  return perdure.createRuntime({ ...options, path, ...(servers && { cluster: { servers } }) })
}
