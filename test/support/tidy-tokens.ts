/**
 * Tidy rule: time, randomness, timers, the console and the process are used only through ports, so that a simulation can replace them.
 * Here are the globals and modules that would bypass the ports, what to use instead, and the exceptions with their reasons.
 */
import {
  child,
  children,
  type Finding,
  isNode,
  nameOf,
  type Source,
  type SyntaxNode,
  walk,
} from './tidy-source.js'

type Kind = 'clock' | 'randomness' | 'timers' | 'console' | 'process'

const INSTEAD: Readonly<Record<Kind, string>> = {
  clock: 'take the time from the Clock port (actors/ports/clock.ts), or in a step from its context',
  randomness:
    'derive it from the command (position, seq, seed), or take a port that the composition root fills',
  timers: 'use after() or soon() of the Clock port (actors/ports/clock.ts)',
  console: 'return the text, or write it with the logger that the runtime was given',
  process: 'take it as an option that runtime/compose.ts fills',
}

/** A global, or a member of one; `()` for calling it without arguments. */
const GLOBALS: Readonly<Record<string, Kind>> = {
  'Date.now': 'clock',
  'Date()': 'clock',
  performance: 'clock',
  'Math.random': 'randomness',
  'crypto.randomUUID': 'randomness',
  'crypto.getRandomValues': 'randomness',
  'crypto.randomBytes': 'randomness',
  'crypto.randomInt': 'randomness',
  setTimeout: 'timers',
  setInterval: 'timers',
  setImmediate: 'timers',
  queueMicrotask: 'timers',
  'AbortSignal.timeout': 'timers',
  console: 'console',
  process: 'process',
}

/** Modules with the same functions, as `module` or `module#name`. */
const MODULES: Readonly<Record<string, Kind>> = {
  'node:perf_hooks': 'clock',
  'node:crypto#randomUUID': 'randomness',
  'node:crypto#randomBytes': 'randomness',
  'node:crypto#randomInt': 'randomness',
  'node:crypto#getRandomValues': 'randomness',
  'node:crypto#*': 'randomness',
  'node:crypto#default': 'randomness',
  'node:timers': 'timers',
  'node:timers/promises': 'timers',
  'node:console': 'console',
  'node:process': 'process',
}

interface Allowed {
  readonly path: RegExp
  readonly kinds: readonly Kind[]
  readonly because: string
}

const allowed: readonly Allowed[] = [
  {
    path: /^actors\/options\/option-names\.ts$/,
    kinds: ['process'],
    because: 'a definition is made before there is a runtime with a logger, so it warns through the process',
  },
  {
    path: /^journal\/sqlite\/writer\/journal-thread\.ts$/,
    kinds: ['timers'],
    because: 'it ends an idle thread that belongs to no runtime',
  },
  {
    path: /^journal\/compaction\/compaction\.ts$/,
    kinds: ['timers'],
    because: 'it retries after errors of the disk',
  },
  {
    path: /^journal\/compaction\/paced-io\.ts$/,
    kinds: ['clock', 'timers'],
    because: 'it paces real disk writes',
  },
  {
    path: /^runtime\/util\/system-clock\.ts$/,
    kinds: ['clock', 'timers', 'process'],
    because: 'it implements the Clock port with the real clock',
  },
  {
    path: /^runtime\/compose\.ts$/,
    kinds: ['process'],
    because: 'it fills the ports with what the process offers',
  },
  {
    path: /^runtime\/util\/default-logger\.ts$/,
    kinds: ['process'],
    because: 'it implements the logger port with the stderr of the process',
  },
  {
    path: /^runtime\/api\/control\/socket-path\.ts$/,
    kinds: ['process'],
    because: 'it checks whether the process that holds a directory is still running',
  },
  {
    path: /^runtime\/util\/command-id\.ts$/,
    kinds: ['randomness'],
    because: 'whoever sends a command makes its id, also the command line, which loads no engine',
  },
  {
    path: /^runtime\/cli\//,
    kinds: ['clock', 'timers', 'console', 'process'],
    because: 'the command line writes to the terminal and starts other processes; its randomness is seeded',
  },
  {
    path: /^runtime\/testing\/nats-server\//,
    kinds: ['clock', 'timers', 'process'],
    because: 'it finds, starts and ends another program on the machine',
  },
  {
    path: /^examples\//,
    kinds: ['clock', 'timers', 'console', 'process'],
    because: "they are users' programs",
  },
  {
    path: /^machines\/common\/(deterministic-window|platform-sources)\.ts$/,
    kinds: ['clock', 'randomness', 'timers', 'process'],
    because: 'they replace them while a step runs, so they have to name them',
  },
  {
    path: /^(runtime\/features\/(schedules\/format-4|batches\/batch-workflow)|machines\/agent\/format-3)\.ts$/,
    kinds: ['clock'],
    because: "within a step `Date.now()` is the command's own time",
  },
  {
    path: /^machines\/agent\/(live-text|tool-call)\.ts$/,
    kinds: ['clock', 'timers'],
    because: 'activities run in real time, and nothing that is stored depends on these times',
  },
  {
    path: /^cluster\/members\/(lease-cell|heartbeat-worker)\.ts$/,
    kinds: ['clock', 'timers', 'process'],
    because:
      'a lease is renewed in a thread of its own, which has no ports, and checked with a clock that both threads share',
  },
  {
    path: /^journal\/(threads\/start-thread|files\/database)\.ts$/,
    kinds: ['process'],
    because: 'platform and paths of the native packages are known only to the process',
  },
  {
    path: /^journal\/sqlite\/writer\/thread\.ts$/,
    kinds: ['timers'],
    because:
      'it runs in a thread of its own, which has no ports, and lets messages in between two slices of work',
  },
  {
    path: /^journal\/sqlite\/writer\/thread-writer\.ts$/,
    kinds: ['timers'],
    because:
      'it limits how long the file lags behind in real time, also where the engine has a simulated clock',
  },
  {
    path: /^test\/(machines\/|contracts\/logic|simulation\/machines\/|support\/engine-rich)/,
    kinds: ['randomness'],
    because: 'machines under test call Math.random in steps, where it is replaced by a seeded one',
  },
  {
    path: /^test\//,
    kinds: ['clock', 'timers', 'console', 'process'],
    because: 'tests start processes and measure time; randomness must come from a seed that a failure prints',
  },
]

export function bannedTokens(sources: readonly Source[]): Finding[] {
  return sources.flatMap(source => {
    const free = allowed.filter(one => one.path.test(source.path)).flatMap(one => one.kinds)
    return [...globals(source), ...modules(source)]
      .filter(({ kind }) => !free.includes(kind))
      .map(({ line, token, kind }) => ({
        file: source.path,
        line,
        what: `uses ${token}`,
        instead: INSTEAD[kind],
      }))
  })
}

interface Use {
  readonly line: number
  readonly token: string
  readonly kind: Kind
}

function modules(source: Source): Use[] {
  return source.imports
    .filter(fact => !fact.typeOnly)
    .flatMap(fact =>
      [fact.specifier, ...fact.names.map(name => `${fact.specifier}#${name}`)].map(key => ({ fact, key })),
    )
    .flatMap(({ fact, key }) => {
      const kind = MODULES[key]
      return kind === undefined ? [] : [{ line: fact.line, token: key.replace('#', ' '), kind }]
    })
}

function globals(source: Source): Use[] {
  const own = declaredNames(source)
  const uses: Use[] = []
  walk(source.program, (node, around) => {
    for (const token of tokensOf(node, around.at(-1))) {
      const kind = GLOBALS[token]
      if (kind !== undefined && !own.has(token.split(/[.(]/)[0] ?? ''))
        uses.push({ line: source.lineOf(node.start), token, kind })
    }
  })
  return uses
}

/** The globals that a node may use, written `x`, `x.y` or `x()`; also those in `const { y } = x`. */
function tokensOf(node: SyntaxNode, parent: SyntaxNode | undefined): string[] {
  if (node.type === 'Identifier')
    return parent !== undefined && isName(node, parent) ? [] : [nameOf(node) ?? '']
  if (node.type === 'MemberExpression') {
    const [object, property] = [globalName(child(node, 'object')), memberName(node)]
    if (property === undefined) return []
    if (object === 'globalThis' || object === 'global') return [property]
    return object === undefined ? [] : [`${object}.${property}`]
  }
  if (node.type === 'NewExpression' || node.type === 'CallExpression') {
    const callee = globalName(child(node, 'callee'))
    return callee !== undefined && children(node, 'arguments').length === 0 ? [`${callee}()`] : []
  }
  if (node.type === 'VariableDeclarator' && child(node, 'id')?.type === 'ObjectPattern') {
    const object = globalName(child(node, 'init'))
    const keys = children(child(node, 'id') ?? node, 'properties').map(one => nameOf(child(one, 'key')))
    return keys.map(key => (object === 'globalThis' ? `${key}` : `${object}.${key}`))
  }
  return []
}

/** Reads `Date` and `globalThis.Date` alike. */
function globalName(node: SyntaxNode | undefined): string | undefined {
  if (node?.type === 'Identifier') return nameOf(node)
  if (node?.type !== 'MemberExpression' || nameOf(child(node, 'object')) !== 'globalThis') return undefined
  return memberName(node)
}

function memberName(node: SyntaxNode): string | undefined {
  const property = child(node, 'property')
  if (node.computed === true && property?.type !== 'Literal') return undefined
  return nameOf(property)
}

/** Whether an identifier only names something of its parent: a member, a key, a label. */
function isName(node: SyntaxNode, parent: SyntaxNode): boolean {
  if (/^(Import|Export).*Specifier$/.test(parent.type)) return true
  if (/^TS(?!(As|Satisfies|NonNull|Instantiation)Expression)/.test(parent.type)) return true
  if (parent.computed === true) return false
  return parent.property === node || (parent.key === node && parent.value !== node) || parent.label === node
}

/** Names that the file declares itself: they hide the global of the same name. */
function declaredNames(source: Source): ReadonlySet<string> {
  const names = new Set<string>()
  const bind = (pattern: unknown): void => {
    if (!isNode(pattern)) return
    if (pattern.type === 'Identifier') names.add(nameOf(pattern) ?? '')
    for (const part of children(pattern, 'properties'))
      bind(part.type === 'Property' ? part.value : part.argument)
    for (const part of children(pattern, 'elements')) bind(part)
    if (pattern.type === 'AssignmentPattern') bind(pattern.left)
    if (pattern.type === 'RestElement') bind(pattern.argument)
  }
  walk(source.program, node => {
    if (node.type === 'VariableDeclarator' || node.type.startsWith('Function')) bind(node.id)
    if (/^(Function|Arrow)/.test(node.type)) for (const one of children(node, 'params')) bind(one)
    if (/^Import.*Specifier$/.test(node.type)) bind(node.local)
  })
  return names
}
