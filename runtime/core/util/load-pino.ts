/**
 * Loads pino when it is first needed. In the package, scripts/bundle.mjs replaces this module by one that has pino's
 * code. An application's bundle then logs without pino beside it, and also if it is an ES module, where pino's own
 * `require` calls would fail.
 */

import { createRequire } from 'node:module'
import type { pino } from 'pino'

export function loadPino(): typeof pino {
  return createRequire(import.meta.url)('pino')
}
