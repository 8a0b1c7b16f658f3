/**
 * Builds the console's page into one module, `dist/console-page.js`, which holds every file gzipped. As a
 * module it is part of any bundle that the runtime is part of. bundle.mjs calls this; run it alone after a change to the
 * page only.
 */
import { hash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

export const PAGE_FILES = 'dist/console-page.js'
const PAGE = 'runtime/tools/console'
const LAYOUT_WORKER = 'node_modules/elkjs/lib/elk-worker.min.js'
/** Notices that a package keeps apart from its license file. */
const FURTHER_NOTICES = { pako: 'lib/zlib/README' }
const OPTIONS = {
  bundle: true,
  minify: true,
  format: 'esm',
  target: ['chrome123', 'firefox120', 'safari17.5'],
  outdir: 'page',
  entryNames: '[name]-[hash]',
  chunkNames: '[name]-[hash]',
  legalComments: 'none',
  metafile: true,
  write: false,
  logLevel: 'warning',
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  process.chdir(join(import.meta.dirname, '..'))
  await bundleConsole()
}

/** Returns the files that the page was made of. */
export async function bundleConsole() {
  const files = new Map()
  const add = (name, bytes) => files.set(name, bytes) && name
  const worker = add(...hashed(LAYOUT_WORKER))
  const { metafile, outputFiles } = await build({
    ...OPTIONS,
    entryPoints: [`${PAGE}/main.tsx`],
    splitting: true,
    define: { LAYOUT_WORKER: JSON.stringify(worker), 'process.env.NODE_ENV': '"production"' },
  })
  const [script, { cssBundle, imports }] = Object.entries(metafile.outputs).find(
    ([, { entryPoint }]) => entryPoint === `${PAGE}/main.tsx`,
  )
  // The entry's style sheet includes those of all chunks.
  for (const { path, contents } of outputFiles)
    if (extname(path) !== '.css' || basename(path) === basename(cssBundle)) add(basename(path), contents)
  const first = {
    script: basename(script),
    style: basename(cssBundle),
    imports: imports.filter(({ kind }) => kind === 'import-statement').map(({ path }) => basename(path)),
  }
  const [loader] = (
    await build({ ...OPTIONS, entryPoints: [`${PAGE}/loader.ts`], define: { FILES: JSON.stringify(first) } })
  ).outputFiles
  const html = readFileSync(`${PAGE}/index.html`, 'utf8')
    .replace('loader.ts', `?file=${add(basename(loader.path), loader.contents)}`)
    .replace('icon.svg', `?file=${add(...hashed(`${PAGE}/icon.svg`))}`)
  const inputs = [LAYOUT_WORKER, ...Object.keys(metafile.inputs)]
  add('index.html', html)
  add('licenses.txt', licensesOf("Perdure's console contains", inputs))
  const packed = [...files].map(([name, bytes]) => [name, gzipSync(bytes).toString('base64')])
  mkdirSync(dirname(PAGE_FILES), { recursive: true })
  writeFileSync(PAGE_FILES, `export const files = new Map(${JSON.stringify(packed)})\n`)
  return inputs
}

/** A file as it is, under a name that changes with its content. */
function hashed(path) {
  const bytes = readFileSync(path)
  const digest = hash('sha256', bytes).slice(0, 8)
  return [basename(path).replace(/\.\w+$/, `-${digest}$&`), bytes]
}

/** The notices of the packages that those files belong to. */
export function licensesOf(subject, inputs) {
  const folders = inputs.flatMap(path => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [])
  const notices = [...new Set(folders)].sort().map(folder => {
    const { name, version, license, repository, author } = JSON.parse(
      readFileSync(join(folder, 'package.json')),
    )
    const file = readdirSync(folder).find(one => /^(un)?licen[cs]e/i.test(one))
    const text =
      file === undefined ? standardText(license, author) : readFileSync(join(folder, file), 'utf8').trim()
    const further =
      name in FURTHER_NOTICES ? `\n${readFileSync(join(folder, FURTHER_NOTICES[name]), 'utf8')}` : ''
    return `${name} ${version} (${license})\nSource: ${repository?.url ?? repository}\n\n${text}\n${further}`
  })
  return [`${subject} these libraries.\n`, ...notices].join(`\n${'-'.repeat(80)}\n\n`)
}

/** For a package without a license file. */
function standardText(license, author) {
  if (license === 'Unlicense') return 'This library is in the public domain: https://unlicense.org'
  if (license === 'Apache-2.0') return readFileSync('node_modules/@opentelemetry/api/LICENSE', 'utf8').trim()
  if (license !== 'MIT') throw new Error(`a bundled package has no text of its license ${license}`)
  return readFileSync('LICENSE', 'utf8')
    .replace(/^Copyright.*/m, `Copyright (c) ${author?.name ?? author}`)
    .trim()
}
