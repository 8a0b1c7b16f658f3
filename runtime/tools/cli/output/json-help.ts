/**
 * Help for an argument that is invalid JSON: how the current shell needs it quoted and, if possible, the corrected
 * argument.
 */
export type Shell = 'sh' | 'PowerShell' | 'cmd'

/** The shell that started this process, as far as environment variables show it. */
export function shellOf(env: NodeJS.ProcessEnv, platform: NodeJS.Platform): Shell {
  if (platform !== 'win32') return env.PSModulePath === undefined ? 'sh' : 'PowerShell'
  // On Windows, a POSIX shell such as Git Bash sets one of these variables.
  if (env.SHELL !== undefined || env.MSYSTEM !== undefined) return 'sh'
  // Only cmd exports its prompt.
  return env.PROMPT === undefined ? 'PowerShell' : 'cmd'
}

const EXAMPLE = '{"amount":10}'
const CURLY_DOUBLE = /[“”„‟«»″]/g
const CURLY_SINGLE = /[‘’‚‛′]/g

/** Help for too many arguments: most shells split JSON without quotes around it. */
export function cutJsonHelp(args: readonly string[], shell: Shell): string | undefined {
  if (!args.some(arg => /^[{[]|^[\w$]+:/.test(arg))) return undefined
  return `JSON is one argument when it is written like ${quotedFor(shell, EXAMPLE, EXAMPLE)}`
}

/**
 * Returns the message for an argument that is not valid JSON.
 * @param why the parser's message
 */
export function jsonHelp(text: string, why: string, shell: Shell): string {
  const repaired = repairedJson(text)
  const cause = repaired?.cause ?? why
  const written = quotedFor(shell, repaired?.json ?? EXAMPLE, text)
  return `expected JSON: ${cause}. In ${shell} it is written ${repaired === undefined ? 'like ' : ''}${written}`
}

interface RepairedJson {
  readonly json: string
  readonly cause: string
}

/** Reverses the changes that shells and word processors make to JSON; undefined when the result is still invalid. */
function repairedJson(text: string): RepairedJson | undefined {
  const isCurly = text.search(CURLY_DOUBLE) >= 0 || text.search(CURLY_SINGLE) >= 0
  const straight = text.replace(CURLY_DOUBLE, '"').replace(CURLY_SINGLE, "'")
  const bare = straight.replace(/^'([\s\S]*)'$/, '$1')
  // Each pair is a possible repair and the mistake that it undoes. The first repair that gives valid JSON wins.
  const causes: readonly (readonly [string, string])[] = [
    [
      bare,
      isCurly ? 'it has curly quotes, as word processors insert them' : 'the shell left quotes around it',
    ],
    [bare.replaceAll('\\"', '"'), 'it has backslashes before its quotes'],
    [bare.replaceAll("'", '"'), 'its keys and strings need double quotes'],
    [withQuotes(bare), 'the shell removed its double quotes'],
  ]
  for (const [json, cause] of causes) if (isJson(json)) return { json, cause }
  return undefined
}

/** Restores the quotes in `{by:ann,n:1}`. */
function withQuotes(text: string): string {
  // A word is whatever stands between JSON's punctuation. It gets quotes unless it is a number, a boolean or null.
  return text.replace(/[^\s{}[\],:"][^{}[\],:"]*/g, word => {
    const trimmed = word.trimEnd()
    return /^(true|false|null|-?\d[\d.eE+-]*)$/.test(trimmed) ? word : JSON.stringify(trimmed)
  })
}

/** Only an object or an array counts, since `withQuotes` turns any single word into a valid JSON string. */
function isJson(text: string): boolean {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null
  } catch {
    return false
  }
}

/**
 * Quotes JSON as one argument of a shell.
 * @param found the received argument: PowerShell before 7.3 removes double quotes without a backslash.
 */
function quotedFor(shell: Shell, json: string, found: string): string {
  switch (shell) {
    case 'sh':
      return `'${json.replaceAll("'", `'\\''`)}'`
    case 'cmd':
      return `"${json.replaceAll('"', '\\"')}"`
    case 'PowerShell': {
      const isOld = !found.includes('"')
      return `'${(isOld ? json.replaceAll('"', '\\"') : json).replaceAll("'", "''")}'`
    }
  }
}
