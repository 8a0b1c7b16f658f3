/** Bundles TSX for a browser, against the bundled package. An import of Node.js fails the build. */
import { fileURLToPath } from 'node:url'
import { type BuildOptions, build } from 'esbuild'

export async function pageScript(
  contents: string,
  options: Pick<BuildOptions, 'minify' | 'external'> = {},
): Promise<string> {
  const stdin = {
    contents,
    loader: 'tsx',
    resolveDir: fileURLToPath(new URL('../../', import.meta.url)),
  } as const
  const { outputFiles } = await build({
    ...options,
    stdin,
    bundle: true,
    write: false,
    format: 'esm',
    jsx: 'automatic',
    tsconfigRaw: {},
  })
  return outputFiles[0]!.text
}
