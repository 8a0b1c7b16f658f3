/** Loads the code of a page of the manual, so that a test runs what readers copy. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { AnyStateMachine } from 'xstate'
import type { ActorDefinition, WorkflowLogic } from '#runtime/index.ts'
import { blocksOf, readPage } from './manual.ts'
import { root } from './root.ts'

export type PageWorkflow = ActorDefinition<
  WorkflowLogic<unknown, unknown, { type: string }, object, { type: string }>
>

export type PageMachine = ActorDefinition<AnyStateMachine>

/** Returns the exports of all blocks that are titled with the name of a file. */
export async function importPage<Exports>(page: string, edit = (code: string) => code): Promise<Exports> {
  const folder = mkdtempSync(join(root, 'dist', 'page-'))
  const files = blocksOf(readPage(page)).filter(({ title }) => title.endsWith('.ts'))
  try {
    // Outside the scope of the root's package.json, 'perdure' resolves to the source, which the tests import too.
    writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
    const urls = files.map(({ title, code }) => {
      const path = join(folder, title)
      writeFileSync(path, edit(code))
      return pathToFileURL(path).href
    })
    return Object.assign({}, ...(await Promise.all(urls.map(url => import(url)))))
  } finally {
    rmSync(folder, { recursive: true })
  }
}
