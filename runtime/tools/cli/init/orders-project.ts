/** Writes a new project with the order service. */
// biome-ignore lint/style/noRestrictedImports: a secret must not follow from a seed
import { randomBytes } from 'node:crypto'
import { collectWithoutSource, collectWithSource } from './orders-files.ts'
import { writeProject } from './project.ts'

export function writeOrdersProject(directory: string, { source } = { source: true }): void {
  const files = source ? collectWithSource() : collectWithoutSource()
  // An upgrade collects the same files, and must leave `.env` alone, so that file is added only here.
  writeProject(directory, files.set('.env', addSecrets(files.get('.env.example')!)))
}

/** The lines stay comments, so that the first order needs no token. */
function addSecrets(example: Buffer): Buffer {
  const emptySecrets = /^#(SHOP_TOKEN|STAFF_TOKEN|SIGNAL_KEY)=$/gm
  return Buffer.from(String(example).replace(emptySecrets, line => line + randomBytes(24).toString('hex')))
}
