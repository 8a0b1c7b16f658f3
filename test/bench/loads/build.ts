/** The build of Perdure that is measured. The deprecated names are used only if it has no others. */
import * as perdure from 'perdure'
import type { Setting } from './cases.js'

export const defineMachine: typeof perdure.defineMachine = perdure.defineMachine ?? perdure.defineActor
export const defineStore: typeof perdure.defineStore = perdure.defineStore ?? perdure.defineActor
export const defineWorkflow: typeof perdure.defineWorkflow = perdure.defineWorkflow ?? perdure.workflow

export function start(
  { path, servers }: Setting,
  options: Pick<perdure.RuntimeOptions, 'actors' | 'queues' | 'services' | 'limits'>,
): Promise<perdure.Runtime> {
  return perdure.createRuntime({ ...options, path, ...(servers && { cluster: { servers } }) })
}
