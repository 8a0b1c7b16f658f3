/** A build that a rollback's scenarios deploy, and the commands that they run on their data directories. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { perdure, THIS_DIST, writtenFormat } from '../command-line.ts'

export interface Build {
  readonly name: string
  /** The folder `dist` of its checkout. */
  readonly dist: string
  /** Whether it is this build, and not the release. */
  readonly isNew: boolean
}

export interface Deploy extends Build {
  /** The format that the directory must have while this deploy runs. */
  readonly format: number
  /** What the operator does with the format meanwhile, to prepare the next deploy. */
  readonly action?: 'hold' | 'release'
}

/** Takes the deploy's action while its process runs, and checks the directory's format. */
export async function operate({ action, format }: Deploy, path: string): Promise<void> {
  if (action !== undefined) await perdure(THIS_DIST, 'format', action, '--path', path)
  assert.equal(await writtenFormat('--path', path), format)
}

/** Runs the build's `perdure verify --strict`, which fails if an entry does not replay to its stored result. */
export async function verify({ dist }: Build, path: string, definitions: string): Promise<void> {
  await perdure(dist, 'verify', path, '--strict', '--actors', join(dist, definitions))
}
