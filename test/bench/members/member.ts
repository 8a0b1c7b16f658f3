/**
 * Runs the order service of a built checkout on that checkout's bundle, with the counters of probe.ts. The argument is
 * the checkout's directory.
 */
import { type ResolveHookSync, registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { urlInBundle } from '../bundle-urls.ts'

const checkout = process.argv[2]!
const PROBE = new URL('./probe.ts', import.meta.url).href

const resolve: ResolveHookSync = (specifier, context, next) => {
  if (specifier === 'perdure' && context.parentURL !== PROBE) return next(PROBE, context)
  return next(urlInBundle(specifier, '', checkout) ?? specifier, context)
}
registerHooks({ resolve })

await import(pathToFileURL(join(checkout, 'dist/orders/service/main.js')).href)
