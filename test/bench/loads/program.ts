/** Measures one case on one build, and prints its figures as JSON. Argument: a `Setting` as JSON. */
import { type ResolveHookSync, registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Setting } from './cases.js'

const FROM_BUILD = ['perdure', 'xstate', '@xstate/store']

const setting: Setting = JSON.parse(process.argv[2]!)
const parentURL = pathToFileURL(join(setting.build, 'package.json')).href
const resolve: ResolveHookSync = (specifier, context, next) =>
  next(specifier, FROM_BUILD.includes(specifier) ? { ...context, parentURL } : context)
registerHooks({ resolve })

const { measure } = await import('./measure.js')
console.log(JSON.stringify(await measure(setting)))
