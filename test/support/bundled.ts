/** Bundles a program that tests start often, so that each start loads one file instead of some four hundred. */
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { root } from './root.ts'

/** Native modules, and packages of which a process must have one copy. */
const EXTERNAL = ['better-sqlite3', 'msgpackr-extract', 'tsx', 'xstate']
/** Node writes its compile cache only at a normal exit, and these programs are killed. */
const BANNER =
  "import nodeModule from 'node:module'; nodeModule.flushCompileCache(); const require = nodeModule.createRequire(import.meta.url);"

/**
 * Returns the bundle's path. The bundle is made again when one of its sources has changed.
 * @param isWhole the process loads no other module of the project, so the bundle can have its own `ai`
 */
export function bundled(program: URL, { isWhole = false } = {}): string {
  const path = fileURLToPath(program)
  const bundle = join(root, 'dist/test-programs', relative(root, path).replace(/\.ts$/, '.js'))
  if (isFresh(bundle)) return bundle
  const { metafile, outputFiles } = buildSync({
    absWorkingDir: root,
    entryPoints: [path],
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: isWhole ? EXTERNAL : [...EXTERNAL, 'ai'],
    banner: { js: BANNER },
    tsconfigRaw: {},
    metafile: true,
    write: false,
  })
  mkdirSync(dirname(bundle), { recursive: true })
  replaceFile(sourceListOf(bundle), Object.keys(metafile.inputs).join('\n'))
  replaceFile(bundle, outputFiles[0]!.text)
  return bundle
}

function sourceListOf(bundle: string): string {
  return `${bundle}.sources`
}

function isFresh(bundle: string): boolean {
  if (!existsSync(bundle)) return false
  const madeAt = statSync(bundle).mtimeMs
  return readFileSync(sourceListOf(bundle), 'utf8')
    .split('\n')
    .map(source => statSync(join(root, source), { throwIfNoEntry: false }))
    .every(source => source !== undefined && source.ctimeMs < madeAt)
}

/** Another test process may be starting the same program, so it must never see half a file. */
function replaceFile(path: string, text: string): void {
  const temporary = `${path}.${process.pid}`
  writeFileSync(temporary, text)
  renameSync(temporary, path)
}
