/**
 * Watches the source files that a process has loaded. It watches their folders, since editors replace a file when they save
 * it.
 */
import { type FSWatcher, watch } from 'node:fs'
import { basename, dirname, relative, sep } from 'node:path'

/** Milliseconds to wait for further changes: editors write a file in several steps, and several files at once. */
const SETTLE_MS = 100

export class SourceWatch {
  readonly #files = new Set<string>()
  readonly #folders = new Map<string, FSWatcher>()
  #onChange = (_file: string) => {}
  #settling: NodeJS.Timeout | undefined

  /** Packages are ignored: they change only by an installation. */
  add(file: string): void {
    if (file.split(sep).includes('node_modules')) return
    this.#files.add(file)
    const folder = dirname(file)
    if (this.#folders.has(folder)) return
    try {
      const watcher = watch(folder, (_, name) => this.#receive(folder, name))
      // Stops watching a folder that was deleted.
      watcher.on('error', () => watcher.close())
      this.#folders.set(folder, watcher)
    } catch {
      // The folder was deleted, or the system allows no further watchers. The process runs without it.
    }
  }

  /** Resolves at the next change with the path of the file. Earlier changes are ignored. */
  changed(): Promise<string> {
    return new Promise(resolve => {
      this.#onChange = file => resolve(relative('.', file))
    })
  }

  close(): void {
    clearTimeout(this.#settling)
    for (const watcher of this.#folders.values()) watcher.close()
    this.#folders.clear()
  }

  /** @param name name of the changed file; some systems do not provide it. */
  #receive(folder: string, name: string | null): void {
    const file = [...this.#files].find(
      one => dirname(one) === folder && (name === null || basename(one) === name),
    )
    if (file === undefined) return
    clearTimeout(this.#settling)
    this.#settling = setTimeout(() => this.#onChange(file), SETTLE_MS)
  }
}
