/**
 * Runs the order service of a built checkout on that checkout's bundle, with the counters of probe.ts. The argument is
 * the checkout's directory.
 */
import module, { type ResolveHook } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const inCheckout = (path: string): string => pathToFileURL(join(process.argv[2]!, path)).href
const main = inCheckout('dist/apps/orders/service/main.js')

const resolve: ResolveHook = (specifier, context, next) => {
  if (!/^perdure(\/|$)/.test(specifier)) return next(specifier, context)
  if (context.parentURL === main) return next(new URL('./probe.js', import.meta.url).href, context)
  return next(specifier, { ...context, parentURL: inCheckout('package.json') })
}
// The types are those of Node.js 20, which lacks this function.
Reflect.get(module, 'registerHooks')({ resolve })

await import(main)
