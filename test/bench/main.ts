/**
 * Starts the benches (command.ts) on the bundle. The benches share their fixtures with the tests, which import the
 * source of the package's entry points, and with apps/ and examples/, where the name `perdure` stands for that source.
 * In this process, both kinds of import get the bundle, so a runtime and its definitions come from one copy of Perdure.
 * An import of an internal module still gets the source.
 */
import { registerHooks } from 'node:module'
import { fileURLToPath } from 'node:url'
import { urlInBundle } from './bundle-urls.ts'

registerHooks({
  resolve(specifier, context, next) {
    const importer = context.parentURL?.startsWith('file:') ? fileURLToPath(context.parentURL) : ''
    return next(urlInBundle(specifier, importer) ?? specifier, context)
  },
})

await import('./command.ts')
