/**
 * The code that the heartbeat thread runs: a file, or in the package the text of that file. See
 * journal/threads/program.ts for the reason.
 */
export const program: URL | string = new URL('./heartbeat-worker.ts', import.meta.url)
