/**
 * Builds a bench's program as users build their service: its own files are bundled, and `perdure` is the package's
 * bundle. Elsewhere in `dist`, `perdure` resolves to hundreds of compiled files, which take three times as long to
 * load.
 */
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type PluginBuild } from 'esbuild'

const DIST = new URL('../../', import.meta.url)

/** Returns the path of the built program. */
export async function buildAsShipped(program: URL): Promise<string> {
  const path = fileURLToPath(program)
  const outdir = fileURLToPath(new URL('bench-programs', DIST))
  await build({
    entryPoints: [path],
    outdir,
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    plugins: [{ name: 'the bundle of Perdure', setup: resolveToBundle }],
    tsconfigRaw: {},
  })
  return join(outdir, basename(path))
}

function resolveToBundle({ onResolve }: PluginBuild): void {
  onResolve({ filter: /^perdure(\/|$)/ }, ({ path }) => {
    const [, entryPoint = 'index'] = path.split('/')
    return { path: new URL(`bundle/${entryPoint}.js`, DIST).href, external: true }
  })
}
