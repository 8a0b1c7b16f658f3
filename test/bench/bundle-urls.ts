/** Decides which imports of a bench get the bundle instead of the source. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '#test/support/root.ts'

const TESTS = join(root, 'test')
const { paths } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8')).compilerOptions
/** The public name of each entry point, by the specifier of its source: `#runtime/index.ts` is `perdure`. */
const PUBLIC_NAMES = new Map(
  Object.entries<[string]>(paths).map(([name, [source]]) => [source.replace('./', '#'), name]),
)

/**
 * Returns the URL of an entry point in the bundle of a checkout, or undefined if the specifier names no entry point.
 * Perdure's own modules go on importing each other's source.
 * @param importer the path of the importing module
 */
export function urlInBundle(specifier: string, importer: string, checkout = root): string | undefined {
  const name = (importer.startsWith(TESTS) && PUBLIC_NAMES.get(specifier)) || specifier
  if (!Object.hasOwn(paths, name)) return undefined
  const [, entryPoint = 'index'] = name.split('/')
  return pathToFileURL(join(checkout, `dist/bundle/${entryPoint}.js`)).href
}
