/** The Markdown pages that the examples read: those in the folder `MANUAL_PATH`, or else Perdure's manual. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The default is seen from `dist/examples/agents`. */
export const MANUAL_PATH: string =
  process.env.MANUAL_PATH || fileURLToPath(new URL('../../../docs', import.meta.url))

export function listPages(): string[] {
  return readdirSync(MANUAL_PATH, { recursive: true, encoding: 'utf8' }).filter(name => name.endsWith('.md'))
}

export function readPage(page: string): string {
  return readFileSync(join(MANUAL_PATH, page), 'utf8')
}
