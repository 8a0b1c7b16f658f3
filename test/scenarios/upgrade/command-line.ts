/** Runs the command line of this build, or of a release, in the scenarios of an upgrade. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const THIS_DIST = fileURLToPath(new URL('../../../dist', import.meta.url))

/** How the release says that it cannot read a journal, a cluster or a backup. */
export const TOO_NEW = /has schema 17, .*upgrade Perdure|(writes|has) format 14/

/**
 * Returns the command's output, and rejects if it fails.
 * @param dist the folder `dist` of a checkout
 */
export async function perdure(dist: string, ...words: string[]): Promise<string> {
  const main = join(dist, 'bundle/main.js')
  return (await promisify(execFile)(process.execPath, [main, ...words])).stdout
}

/** The arguments with which Node.js runs the order service of the checkout that has this folder `dist`. */
export function orderServiceOf(dist: string): string[] {
  return [join(dist, 'orders/service/main.js')]
}

export async function assertRefuses(dist: string, ...words: string[]): Promise<void> {
  await assert.rejects(perdure(dist, ...words), { stderr: TOO_NEW })
}

/** @param source `--path` or `--nats`, with its value */
export async function writtenFormat(...source: string[]): Promise<number> {
  return JSON.parse(await perdure(THIS_DIST, 'format', '--json', ...source)).written
}
