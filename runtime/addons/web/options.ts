/** Checks the names of options. `OptionNames`, with its suggestions, would be a quarter of the client's size. */

/**
 * Returns why the options must be refused, or undefined if they are fine.
 * @param names the names of the known options, separated by commas
 */
export function problemOfOptions(subject: string, names: string, options: unknown): string | undefined {
  if (Object.prototype.toString.call(options) !== '[object Object]')
    return `${subject} expects its options as an object { ${names} }`
  const unknown = Object.keys(options as object).find(name => !names.split(', ').includes(name))
  return unknown === undefined ? undefined : `${subject} has no option '${unknown}': expected one of ${names}`
}
