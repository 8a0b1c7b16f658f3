/** Writes a new project with the order service. */
import { collectWithoutSource, collectWithSource } from './orders-files.js'
import { writeProject } from './project.js'

export function writeOrdersProject(directory: string, { source } = { source: true }): void {
  writeProject(directory, source ? collectWithSource() : collectWithoutSource())
}
