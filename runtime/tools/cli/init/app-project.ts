/** Writes a new starter project, made of the package's `examples/starter`. */
import { readOwnPackage, selectFolder } from './own-package.ts'
import { addPerdure, nameInProject, writeProject } from './project.ts'

export function writeAppProject(directory: string): void {
  const own = readOwnPackage()
  const template = [...selectFolder(own, 'examples/starter/')]
  const files = new Map(template.map(([path, data]) => [nameInProject(path), data]))
  writeProject(directory, addPerdure(files, own))
}
