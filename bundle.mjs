/**
 * Bundles what the package ships into `dist/bundle`: `perdure`, `perdure/testing`, `perdure/agents`, the command line and the programs it
 * starts. A start then loads a fifth of the files. Modules that several of them need stand in chunks, so that a process
 * has each of them once; dependencies stay packages of their own. The types are made of those that tsc leaves in `dist`:
 * what a user's compiler reads names no package that only the inside needs.
 *
 * Does nothing when no source has changed since the last time.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { rolldown } from 'rolldown'
import { dts } from 'rolldown-plugin-dts'

const OUT = 'dist/bundle'
const PROGRAMS = {
  index: 'runtime/index.ts',
  testing: 'runtime/testing/index.ts',
  agents: 'machines/agent/index.ts',
  main: 'runtime/cli/main.ts',
  demo: 'examples/orders/main.ts',
  'demo-definitions': 'examples/orders/definitions.ts',
  'runtime-process': 'examples/orders/runtime-process.ts',
  'gateway-process': 'examples/orders/gateway/gateway-process.ts',
  'member-process': 'examples/orders/cluster/member-process.ts',
  'reaper-process': 'runtime/testing/nats-server/reaper-process.ts',
}
/** Modules that say which file a thread runs, and the name under which its source map is kept. */
const THREADS = {
  'journal/threads/program.ts': 'journal-thread.js',
  'cluster/members/heartbeat-program.ts': 'heartbeat-thread.js',
}
const SOURCES = [
  'actors',
  'machines',
  'journal',
  'cluster',
  'runtime',
  'examples',
  'package.json',
  'bundle.mjs',
]
/** As old as the newest source that may be in the bundle; written last. */
const MARK = join(OUT, '.made')
const OPTIONS = { bundle: true, platform: 'node', target: 'node20', sourcemap: true, logLevel: 'warning' }
/** Keeps a text out of the source map. */
const NO_SOURCE =
  '\n//# sourceMappingURL=data:application/json,{"version":3,"sources":["thread"],"sourcesContent":[""],"mappings":"AAAA"}'

process.chdir(dirname(fileURLToPath(import.meta.url)))
writeScope()
if (!isFresh()) await bundle()

/** What is compiled file by file, for the tests, is one copy of Perdure: its examples' `perdure` is there too. */
function writeScope() {
  const exports = {
    '.': './runtime/index.js',
    './testing': './runtime/testing/index.js',
    './agents': './machines/agent/index.js',
  }
  const { name, version, type } = JSON.parse(readFileSync('package.json', 'utf8'))
  mkdirSync('dist', { recursive: true })
  writeFileSync('dist/package.json', JSON.stringify({ name, version, type, exports }))
}

function isFresh() {
  if (!existsSync(MARK)) return false
  const { mtimeMs } = statSync(MARK)
  return SOURCES.flatMap(path => [path, ...under(path)]).every(path => statSync(path).mtimeMs < mtimeMs)
}

function under(path) {
  if (!statSync(path).isDirectory()) return []
  return readdirSync(path, { recursive: true }).map(name => join(path, name))
}

async function bundle() {
  const begun = new Date()
  mkdirSync(OUT, { recursive: true })
  const { metafile } = await build({
    ...OPTIONS,
    entryPoints: PROGRAMS,
    outdir: OUT,
    format: 'esm',
    splitting: true,
    packages: 'external',
    metafile: true,
    plugins: [{ name: 'made here', setup: replaceModules }],
  })
  const made = [
    ...Object.keys(metafile.outputs).map(path => basename(path)),
    ...Object.values(THREADS).map(name => `${name}.map`),
    ...(await bundleTypes()),
  ]
  for (const name of readdirSync(OUT)) if (!made.includes(name)) rmSync(join(OUT, name))
  writeFileSync(MARK, '')
  utimesSync(MARK, begun, begun)
}

/** Answers the names of the files. */
async function bundleTypes() {
  const types = await rolldown({
    input: {
      index: './dist/runtime/index.d.ts',
      testing: './dist/runtime/testing/index.d.ts',
      agents: './dist/machines/agent/index.d.ts',
    },
    plugins: [dts({ dtsOnly: true, tsconfig: false, generator: 'oxc' })],
    external: /^[^./]/,
    checks: { bundlerTimings: false },
  })
  const { output } = await types.write({ dir: OUT, chunkFileNames: 'types-[hash].d.ts' })
  await types.close()
  return output.map(({ fileName }) => fileName)
}

function replaceModules({ onLoad, onResolve }) {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  onLoad({ filter: /package-version\.ts$/ }, () => ({
    contents: `export const packageVersion = () => ${JSON.stringify(version)}`,
  }))

  onLoad({ filter: /demo-program\.ts$/ }, ({ path }) => ({
    contents: readFileSync(path, 'utf8')
      .replace('../../examples/orders/main.js', './demo.js')
      .replace('../../examples/orders/definitions.js', './demo-definitions.js'),
    loader: 'ts',
  }))

  onLoad({ filter: /program\.ts$/ }, ({ path }) => {
    const name = THREADS[relative('.', path)]
    if (name === undefined) return undefined
    const source = readFileSync(path, 'utf8')
    const [url, file] = /new URL\('(.+)\.js', import\.meta\.url\)/.exec(source)
    const entry = relative('.', join(dirname(path), `${file}.ts`))
    const place = `\`\${import.meta.url}\`.replace(/[^/]*$/, '${name}')`
    const contents = `import text from '${name}?${entry}'\n${source.replace(url, `text + ${place}`)}`
    return { contents, loader: 'ts' }
  })
  onResolve({ filter: /\?/ }, ({ path }) => ({ path, namespace: 'thread' }))
  onLoad({ filter: /./, namespace: 'thread' }, async ({ path }) => ({
    contents: `export default ${JSON.stringify(await textOfThread(...path.split('?')))}${NO_SOURCE}`,
  }))
}

/** In place of a thread's file its text, with all that it needs but native modules. */
async function textOfThread(name, entry) {
  const { outputFiles } = await build({
    ...OPTIONS,
    entryPoints: [entry],
    outfile: join(OUT, name),
    format: 'iife',
    sourcemap: 'external',
    external: ['better-sqlite3', 'msgpackr-extract'],
    minifyWhitespace: true,
    // The text is told where it stands (actors/here.ts).
    logOverride: { 'empty-import-meta': 'silent' },
    write: false,
  })
  const [map, program] = outputFiles
  writeFileSync(map.path, map.contents)
  // Debuggers look for the map beside the bundle.
  return `${program.text}//# sourceMappingURL=${name}.map\n//# sourceURL=`
}
