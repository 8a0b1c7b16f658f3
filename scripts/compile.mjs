/**
 * Writes the JavaScript of changed sources to `dist`, and removes that of deleted ones. It checks no types, so a test can run
 * a second after an edit. `tsc` checks them, and writes the declarations.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { posix } from 'node:path'

/** The modification time of each source when it was last compiled. */
const TIMES = 'dist/.compiled.json'
const CONFIG = 'tsconfig.json'
/** Each file is compiled alone, which `verbatimModuleSyntax` makes safe. */
const EMIT_ONLY = {
  noCheck: true,
  noResolve: true,
  lib: ['es5'],
  types: [],
  declaration: false,
  emitDeclarationOnly: false,
  incremental: false,
  tsBuildInfoFile: null,
}

/** Call it in the project's root. @throws if a source has a syntax error */
export function compile() {
  const sources = listSources()
  const times = Object.fromEntries([CONFIG, ...sources].map(path => [path, statSync(path).mtimeMs]))
  const before = existsSync(TIMES) ? JSON.parse(readFileSync(TIMES, 'utf8')) : {}
  const isChanged = path => times[path] !== before[path]
  const changed = isChanged(CONFIG)
    ? sources
    : sources.filter(path => isChanged(path) || !existsSync(outputOf(path)))
  const deleted = Object.keys(before).filter(path => !(path in times))
  if (changed.length + deleted.length === 0) return
  for (const path of deleted) rmSync(outputOf(path), { force: true })
  if (changed.length > 0) emit(changed)
  writeFileSync(TIMES, JSON.stringify(times))
}

function outputOf(source) {
  return `dist/${source.replace(/ts$/, 'js')}`
}

function listSources() {
  const { include, exclude } = JSON.parse(readFileSync(CONFIG, 'utf8'))
  return include
    .flatMap(folder =>
      readdirSync(folder, { recursive: true }).map(name => posix.join(folder, name.replaceAll('\\', '/'))),
    )
    .filter(path => /(?<!\.d)\.ts$/.test(path) && !exclude.some(folder => path.startsWith(`${folder}/`)))
}

function emit(sources) {
  const project = 'dist/.compile.json'
  const files = sources.map(path => `../${path}`)
  mkdirSync('dist', { recursive: true })
  writeFileSync(
    project,
    JSON.stringify({ extends: `../${CONFIG}`, compilerOptions: EMIT_ONLY, include: [], files }),
  )
  execFileSync(process.execPath, ['node_modules/typescript/bin/tsc', '-p', project], { stdio: 'inherit' })
}
