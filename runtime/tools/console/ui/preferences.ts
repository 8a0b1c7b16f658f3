/** What the user has chosen for this browser: the theme, and the zone of times. */
import { signal } from '@preact/signals'

const THEME_KEY = 'perdure-theme'
const UTC_KEY = 'perdure-utc'

/**
 * Returns the browser's storage, or undefined if the browser refuses it. A choice then lasts until the page is closed.
 */
function storage(): Storage | undefined {
  try {
    return localStorage
  } catch {
    return undefined
  }
}

const { dataset } = document.documentElement
dataset.theme = storage()?.getItem(THEME_KEY) ?? 'system'

/** Switches between following the system's theme and the opposite of that theme. */
export function switchTheme(): void {
  const [system, other] = matchMedia('(prefers-color-scheme: dark)').matches
    ? ['dark', 'light']
    : ['light', 'dark']
  dataset.theme = dataset.theme === 'system' || dataset.theme === system ? other : 'system'
  storage()?.setItem(THEME_KEY, dataset.theme)
}

export const isUtc = signal(storage()?.getItem(UTC_KEY) === 'true')

export function switchUtc(): void {
  isUtc.value = !isUtc.value
  storage()?.setItem(UTC_KEY, String(isUtc.value))
}
