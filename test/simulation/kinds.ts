/** The simulations: the runtime in both of its forms, and the removal of data. */

import { simulateCluster } from './cluster/cluster-simulation.ts'
import { simulateRemoval } from './removal.ts'
import { type SimulationOptions, type SimulationResult, simulate } from './simulation.ts'

export type Kind = 'embedded' | 'cluster' | 'removal'

export const simulations: Readonly<Record<Kind, (options: SimulationOptions) => Promise<SimulationResult>>> =
  { embedded: simulate, cluster: simulateCluster, removal: simulateRemoval }

export function kindOf(name: string | undefined): Kind {
  return name === 'cluster' || name === 'removal' ? name : 'embedded'
}
