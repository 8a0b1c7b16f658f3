/** What earlier releases lack of the contract. */

/** Returns the name of a filter in a list, a count or a batch's query that releases before format 5 would ignore. */
export function newerFilterIn(request: unknown): string | undefined {
  const fields = Object(request) as Readonly<Record<string, unknown>>
  return ['prefix', 'olderThanMs', 'newerThanMs', 'order', 'problem'].find(name => fields[name] !== undefined)
}
