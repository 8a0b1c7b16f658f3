/** Where the page finds its server; runtime/api/http/console-handler.ts serves these paths. */

/** Defined by scripts/bundle-console.mjs. */
declare const LAYOUT_WORKER: string

const BASE = `${location.origin}${location.pathname.replace(/\/$/, '')}/-`

/**
 * Returns the URL of an API route. A browser would resolve the keys `.` and `..` as steps in the path, so a comma is
 * put after them, which the server removes again.
 * @param target the path and query of a route of the contract
 */
export function apiUrl(target: string): string {
  return `${BASE}/api${target.replace(/\/(%2E){1,2}(?=[/?]|$)/g, '$&,')}`
}

export function fileUrl(name: string): string {
  return `${BASE}/files/${name}`
}

/** The worker of elkjs, unchanged. */
export function layoutWorkerUrl(): string {
  return fileUrl(LAYOUT_WORKER)
}
