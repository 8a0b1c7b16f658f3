/** The server's clock, as the `Date` headers of its responses give it. Every time that the page shows was measured by that clock. */
import { signal } from '@preact/signals'

/** How far the `Date` header may be off: it has only whole seconds, and a server caches it. */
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

/**
 * Corrects the estimate of the server's clock, if the response's `Date` header contradicts it.
 * @param sentAt when the request was sent, by the browser's clock
 */
export function adjustClock({ headers }: Response, sentAt: number): void {
  const date = Date.parse(headers.get('date') ?? '')
  if (Number.isNaN(date)) return
  // The server wrote the date between the sending of the request and now, which bounds the offset of its clock.
  const [least, most] = [date - Date.now(), date - sentAt]
  const fits = (offset: number) => least - TOLERANCE_MS <= offset && offset <= most + TOLERANCE_MS
  if (fits(offsetMs)) return
  // The browser's own clock is preferred if it fits. Otherwise half a second makes up for the header's whole seconds.
  offsetMs = fits(0) ? 0 : least + 500
  now.value = serverTime()
}
