/** Measures one case on one build, and prints its figures as JSON. Argument: a `Setting` as JSON. */
import { type ResolveHookSync, registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Setting } from './cases.ts'

const FROM_BUILD = ['perdure', 'xstate', '@xstate/store']

const setting: Setting = JSON.parse(process.argv[2]!)
const urlInBuild = (path: string): string => pathToFileURL(join(setting.build, path)).href
const resolve: ResolveHookSync = (specifier, context, next) => {
  if (FROM_BUILD.includes(specifier))
    return next(specifier, { ...context, parentURL: urlInBuild('package.json') })
  // Each build runs its own actors of the order service, since newer ones may use options that it does not know.
  if (specifier.startsWith('#apps/'))
    return next(specifier, { ...context, parentURL: urlInBuild('dist/package.json') })
  return next(specifier, context)
}
registerHooks({ resolve })

const { measure } = await import('./measure.ts')
console.log(JSON.stringify(await measure(setting)))
