/** Runs fresh.ts in a process of its own. */

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { buildAsShipped } from './as-shipped.ts'
import type { Line } from './bench.ts'

export async function measureFresh(
  what: 'idle' | 'idle-workflow' | 'history',
  path: string,
  size: number,
): Promise<Line> {
  const program = await buildAsShipped(new URL('./fresh.ts', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [program, what, path, String(size)])
  return JSON.parse(stdout) as Line
}
