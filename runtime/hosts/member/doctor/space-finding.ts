/** The finding of `perdure doctor` about something that may fill up. */

import type { Finding } from '#actors/contract/system.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'

/** Fractions of the limit. */
export const FILL_WARNING = 0.8
export const FILL_CRITICAL = 0.98

export function spaceFinding(about: string, bytes: number, bytesMax: number, advice: string): Finding {
  const found = `${bytes.toLocaleString('en')} of ${bytesMax.toLocaleString('en')} bytes are used`
  const fill = bytes / bytesMax
  if (fill < FILL_WARNING) return { about, verdict: 'good', found }
  return { about, verdict: fill < FILL_CRITICAL ? STORED_NAME.warning : 'bad', found, advice }
}
