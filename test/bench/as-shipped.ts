/**
 * Builds the program of a bench's child process as users build their service: its own files are bundled, and Perdure is
 * the package's bundle. The process then strips no types, which would add to its start time and its memory.
 */
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type PluginBuild } from 'esbuild'
import { root } from '#test/support/root.ts'
import { urlInBundle } from './bundle-urls.ts'

const built = new Map<string, Promise<string>>()

/**
 * Returns the path of the built program.
 * @param checkout the built checkout that provides the bundle, the libraries and the modules of `apps`
 */
export function buildAsShipped(program: URL, checkout = root): Promise<string> {
  const path = fileURLToPath(program)
  const id = hash('sha256', `${path}\n${checkout}`).slice(0, 12)
  // The goal service looks for the manual two folders above its modules.
  const outdir = join(root, 'dist', `bench-${id}`)
  return built.getOrInsertComputed(id, () => buildInto(outdir, path, checkout))
}

async function buildInto(outdir: string, path: string, checkout: string): Promise<string> {
  // The program must use the same copy of XState as the checkout's bundle.
  const libraries = join(outdir, 'node_modules')
  mkdirSync(outdir, { recursive: true })
  if (!existsSync(libraries)) symlinkSync(join(checkout, 'node_modules'), libraries, 'junction')
  await build({
    entryPoints: [path],
    outdir,
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    plugins: [{ name: 'the checkout', setup: plugin => resolveInCheckout(plugin, checkout) }],
    tsconfigRaw: {},
  })
  return join(outdir, `${basename(path, '.ts')}.js`)
}

function resolveInCheckout({ onResolve }: PluginBuild, checkout: string): void {
  // Each checkout runs its own actors of the order service, since newer ones may use options that it does not know.
  onResolve({ filter: /^#apps\// }, ({ path }) => ({ path: join(checkout, path.slice(1)) }))
  onResolve({ filter: /^(#|perdure)/ }, ({ path, importer }) => {
    const url = urlInBundle(path, importer, checkout)
    return url === undefined ? undefined : { path: url, external: true }
  })
}
