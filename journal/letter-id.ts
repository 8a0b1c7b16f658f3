/**
 * A dead letter's id: the number of its commit and its index there. Zero-padded, so ids sort in creation order. Derived
 * only from commits, so all replicas agree on it.
 */
const COMMIT_DIGITS = 12
const ORDINAL_DIGITS = 4

export interface LetterPlace {
  /** Commit number, from 1; 0 for letters that were materialized before ids existed. */
  readonly commit: number
  readonly ordinal: number
}

export function letterId({ commit, ordinal }: LetterPlace): string {
  return `${String(commit).padStart(COMMIT_DIGITS, '0')}-${String(ordinal).padStart(ORDINAL_DIGITS, '0')}`
}

/** Undefined for a malformed id. */
export function letterPlace(id: string): LetterPlace | undefined {
  const [, commit, ordinal] = /^(\d+)-(\d+)$/.exec(id) ?? []
  if (commit === undefined || ordinal === undefined) return undefined
  const place = { commit: Number(commit), ordinal: Number(ordinal) }
  return letterId(place) === id ? place : undefined
}
