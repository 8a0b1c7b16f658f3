/** Which cell has a customer's orders. NATS decides that for messages, and `cellOf` computes the same for reads. */

export const nameOf = (cell: number): string => `cell-${cell}`
export const streamOf = (cell: number): string => `ORDERS_${cell}`
export const subjectsOf = (cell: number): string => `orders.cell.${cell}.*`

/** Publishers use this subject, and know nothing of cells. */
export const rawSubjectOf = (customer: string): string => `orders.raw.${tokenOf(customer)}`

/** Returns the line for the configuration of the NATS servers. */
export function mappingFor(cells: number): string {
  // NATS and Perdure use the same hash, so the customers of one of two cells would all be in its even shards, or all in its odd ones.
  if (cells % 2 !== 1)
    throw new RangeError(`expected an odd number of cells, which fills all shards, found ${cells}`)
  return `mappings { "orders.raw.*": "orders.cell.{{partition(${cells},1)}}.{{wildcard(1)}}" }`
}

/** This is NATS's `partition()`: the remainder of the token's FNV-1a hash of 32 bits. */
export function cellOf(customer: string, cells: number): number {
  let hash = 0x811c9dc5
  for (const byte of Buffer.from(tokenOf(customer))) hash = Math.imul(hash ^ byte, 0x01000193)
  return (hash >>> 0) % cells
}

/** A token of a subject has no dots, spaces or wildcards. */
function tokenOf(customer: string): string {
  return encodeURIComponent(customer).replaceAll('.', '%2E').replaceAll('*', '%2A')
}
