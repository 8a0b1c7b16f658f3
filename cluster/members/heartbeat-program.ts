/**
 * The code that the heartbeat thread runs: a file, or in the package the text of that file. See
 * journal/threads/program.ts for the reason.
 */
export function program(): URL | string {
  return new URL(import.meta.resolve('#cluster/members/heartbeat-worker.ts'))
}
