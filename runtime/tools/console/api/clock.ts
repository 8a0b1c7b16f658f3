/** The server's clock, as the `Date` headers of its responses give it. Every time that the page shows was measured by that clock. */
import { signal } from '@preact/signals'

/** The header has whole seconds, and a server caches it. */
const TOLERANCE_MS = 2_000

let offsetMs = 0

export function serverTime(): number {
  return Date.now() + offsetMs
}

/** The server's time, once a second. A component that reads it is rendered again. */
export const now = signal(serverTime())
setInterval(() => {
  if (!document.hidden) now.value = serverTime()
}, 1_000)

/** @param sentAt when the request was sent, by the browser's clock */
export function adjustClock({ headers }: Response, sentAt: number): void {
  const date = Date.parse(headers.get('date') ?? '')
  if (Number.isNaN(date)) return
  const [least, most] = [date - Date.now(), date - sentAt]
  const fits = (offset: number) => least - TOLERANCE_MS <= offset && offset <= most + TOLERANCE_MS
  if (fits(offsetMs)) return
  offsetMs = fits(0) ? 0 : least + 500
  now.value = serverTime()
}
