/** The token with which the user has signed in. It lasts until the tab is closed. */
import { signal } from '@preact/signals'

const KEY = `perdure-token ${location.pathname}`

export const token = signal(storage()?.getItem(KEY) ?? undefined)

export function setToken(value: string | undefined): void {
  token.value = value
  if (value === undefined) storage()?.removeItem(KEY)
  else storage()?.setItem(KEY, value)
}

/** Returns the session's storage, or undefined if the browser refuses it. */
function storage(): Storage | undefined {
  try {
    return sessionStorage
  } catch {
    return undefined
  }
}
