/** What earlier releases lack of the contract. */

/** A field of a request to `list` or `count`, or of a batch's query, that versions before format 5 would ignore. */
export function newerFilterIn(request: unknown): string | undefined {
  const fields = Object(request) as Readonly<Record<string, unknown>>
  return ['prefix', 'olderThanMs', 'newerThanMs', 'order', 'problem'].find(name => fields[name] !== undefined)
}
