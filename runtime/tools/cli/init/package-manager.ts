/** Finds the package manager that a project uses. */
import { existsSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

const MANAGERS = [
  { name: 'npm', lock: 'package-lock.json', install: 'npm install' },
  { name: 'pnpm', lock: 'pnpm-lock.yaml', install: 'pnpm install --no-frozen-lockfile' },
  { name: 'yarn', lock: 'yarn.lock', install: 'yarn install' },
] as const

export type PackageManager = (typeof MANAGERS)[number]

/**
 * Returns the package manager that the project declares. Without a declaration, the nearest lock file decides, since a
 * workspace has its lock file at its root. If a folder has several, the newest one decides.
 * @param declared the field `packageManager` of the project's manifest
 */
export function findPackageManager(directory: string, declared?: string): PackageManager {
  const changedAt = ({ lock }: PackageManager): number => statSync(join(directory, lock)).mtimeMs
  const withLock = MANAGERS.filter(({ lock }) => existsSync(join(directory, lock)))
  const found =
    MANAGERS.find(({ name }) => declared?.startsWith(`${name}@`)) ??
    withLock.sort((a, b) => changedAt(b) - changedAt(a))[0]
  if (found) return found
  const parent = dirname(resolve(directory))
  return parent === resolve(directory) ? MANAGERS[0] : findPackageManager(parent)
}
