/** Odd, so its multiples modulo 2^32 are a permutation of all 32-bit numbers. */
const STRIDE = 0x9e3779b1

/** A key of eight characters that is scattered like generated ids. Numbered keys would make the writes to indexes cheaper than users' are. */
export function scattered(n: number): string {
  return (Math.imul(n, STRIDE) >>> 0).toString(16).padStart(8, '0')
}
