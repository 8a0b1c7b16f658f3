/**
 * Runs the order service of a built checkout on that checkout's bundle, with the counters of probe.ts. The argument is
 * the checkout's directory.
 */
import { type ResolveHookSync, registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const inCheckout = (path: string): string => pathToFileURL(join(process.argv[2]!, path)).href
const main = inCheckout('dist/apps/orders/service/main.js')

const resolve: ResolveHookSync = (specifier, context, next) => {
  if (!/^perdure(\/|$)/.test(specifier)) return next(specifier, context)
  if (context.parentURL === main) return next(new URL('./probe.ts', import.meta.url).href, context)
  return next(specifier, { ...context, parentURL: inCheckout('package.json') })
}
registerHooks({ resolve })

await import(main)
