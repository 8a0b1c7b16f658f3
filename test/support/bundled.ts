/** Bundles a program that tests start often, so that each start loads one file instead of some four hundred. */
import { renameSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'

const BUILD_MARKS = ['../../.compiled.json', '../../bundle/.made'].map(path => new URL(path, import.meta.url))
/** Native modules, and packages of which a process must have one copy. */
const EXTERNAL = ['better-sqlite3', 'msgpackr-extract', 'tsx', 'xstate']
/** Node writes its compile cache only at a normal exit, and these programs are killed. */
const BANNER =
  "import nodeModule from 'node:module'; nodeModule.flushCompileCache?.(); const require = nodeModule.createRequire(import.meta.url);"

/**
 * Returns the bundle's path. It is made once after each build.
 * @param isWhole the process loads no other module of the project, so the bundle can have its own `ai`
 */
export function bundled(program: URL, { isWhole = false } = {}): string {
  const path = fileURLToPath(program)
  const bundle = join(dirname(path), `bundled-${basename(path)}`)
  const madeAt = statSync(bundle, { throwIfNoEntry: false })?.mtimeMs ?? 0
  if (BUILD_MARKS.every(mark => statSync(mark).ctimeMs < madeAt)) return bundle
  // Another test process may be starting the same program.
  const outfile = `${bundle}.${process.pid}`
  buildSync({
    entryPoints: [path],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: isWhole ? EXTERNAL : [...EXTERNAL, 'ai'],
    banner: { js: BANNER },
    alias: {
      perdure: fileURLToPath(new URL('../../runtime/index.js', import.meta.url)),
      'perdure/agents': fileURLToPath(new URL('../../machines/agent/index.js', import.meta.url)),
      'perdure/nats': fileURLToPath(new URL('../../runtime/addons/source/index.js', import.meta.url)),
    },
    tsconfigRaw: {},
  })
  renameSync(outfile, bundle)
  return bundle
}
