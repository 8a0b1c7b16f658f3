/**
 * Drops undefined fields where their absence matters: the codec stores and sends them, and deep comparisons see them. Too slow for the
 * path of a command.
 */

export function defined<Fields extends object>(fields: Fields): Partial<Fields> {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined),
  ) as Partial<Fields>
}
