/** Restores for tests that go on to run the copy. A restored copy is paused until an operator resumes it. */
import { parseArgs } from 'node:util'
import { limits } from '#actors/limits/limits.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { connectCluster, OperatorSettings, writeClusterPause } from '#cluster/index.ts'
import { writePause } from '#runtime/core/shard/pause-file.ts'
import { report } from './bank.ts'
import { testLimits } from './timeouts.ts'

/** Runs `perdure restore`, which must succeed, and ends the copy's pause. Returns the command's report. */
export async function restoreAndResume(...args: string[]) {
  const restored = await report('restore', ...args)
  if (restored.to !== undefined) writePause(restored.to, undefined)
  else {
    const { values } = parseArgs({ args, options: { nats: { type: 'string' } }, strict: false })
    await resumeStoppedCluster(String(values.nats), restored.cluster)
  }
  return restored
}

/** Ends the pause of a cluster that has no members yet, which `perdure resume` would need. */
async function resumeStoppedCluster(servers: string, name?: string): Promise<void> {
  const connection = await connectCluster({ servers, name }, 'test', { ...limits, ...testLimits })
  try {
    await writeClusterPause(new OperatorSettings({ connection, names: namesOf(name) }), undefined, Date.now())
  } finally {
    await connection.close()
  }
}
