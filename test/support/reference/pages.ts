/**
 * Fills the generated parts of the manual's pages. A part lies between `<!-- generated: NAME ARGUMENTS -->` and
 * `<!-- end generated -->`; the text around it is written by hand.
 */
import { type Page, readPages } from '../manual.ts'
import { ApiReference } from './api.ts'
import { fates } from './fates.ts'
import { commands, commonOptions, objects, routes } from './interfaces.ts'
import { paragraphs } from './markdown.ts'
import { llmsText, publicTypes } from './release-files.ts'
import { limits, memberMetrics, requestErrors, runtimeMetrics, setupErrors } from './values.ts'

const PART = /^(<!-- generated: (.+) -->)$[\s\S]*?^(<!-- end generated -->)$/gm

/** The pages that have generated parts, as they should be. */
export function generatedPages(): Page[] {
  const api = new ApiReference()
  const parts: Readonly<Record<string, (names: string[]) => string>> = {
    types: names => api.sections(names),
    remainingExports: () => api.remaining(),
    commonOptions,
    commands,
    routes,
    objects,
    fates,
    limits,
    requestErrors,
    setupErrors,
    runtimeMetrics,
    memberMetrics,
  }
  return readPages()
    .filter(({ text }) => text.search(PART) >= 0)
    .map(({ path, text }) => ({
      path,
      text: text.replace(PART, (_, begin: string, words: string, end: string) => {
        const [name = '', ...names] = words.split(' ')
        const part = parts[name]
        if (part === undefined) throw new Error(`${path}: there is no generated part '${name}'`)
        return paragraphs(begin, part(names), end)
      }),
    }))
    .concat(llmsText(), publicTypes())
}
