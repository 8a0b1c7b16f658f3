/**
 * `node:http`, loaded by `require`. An `import` reads all its exports, which loads undici and TLS: 80 ms of every
 * start.
 */
import type Http from 'node:http'
import { createRequire } from 'node:module'
import { here } from '../../actors/util/here.js'

export const http: typeof Http = createRequire(here)('node:http')
