/**
 * Help for JSON in an argument. Most such mistakes come from the shell, which removes quotes or splits the argument.
 */

export const QUOTE_JSON =
  `Quote JSON as one argument: '{"n":1}' in sh and PowerShell, ` +
  `'{\\"n\\":1}' in PowerShell before 7.3, and "{\\"n\\":1}" in cmd.`

/** Whether one of the arguments looks like JSON, or like a part of it. */
export function hasJson(args: readonly string[]): boolean {
  return args.some(arg => /^[{[]|^[\w$]+:/.test(arg))
}
