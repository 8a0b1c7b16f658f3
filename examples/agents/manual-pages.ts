/** The pages that the examples read: the Markdown and text files of a folder. */
import { isUtf8 } from 'node:buffer'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The default is Perdure's manual. */
export const MANUAL_PATH: string =
  process.env.MANUAL_PATH || fileURLToPath(new URL('../../docs', import.meta.url))

/** Leaves out hidden files and installed packages. */
export function listPages(folder: string = MANUAL_PATH): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap(entry => {
    const { name } = entry
    if (name.startsWith('.') || name === 'node_modules') return []
    if (entry.isDirectory()) return listPages(join(folder, name)).map(page => `${name}/${page}`)
    return /\.(mdx?|markdown|txt)$/i.test(name) ? [name] : []
  })
}

export function readPage(page: string, folder: string = MANUAL_PATH): string {
  const bytes = readFileSync(join(folder, page))
  // Without `stream`, some versions of Node.js read Windows-1252 as Latin-1.
  return new TextDecoder(encodingOf(bytes)).decode(bytes, { stream: true })
}

function encodingOf(bytes: Buffer): string {
  const mark = bytes.toString('hex', 0, 2)
  if (mark === 'fffe') return 'utf-16le'
  if (mark === 'feff') return 'utf-16be'
  return isUtf8(bytes) ? 'utf-8' : 'windows-1252'
}

/** The first section is the text before any heading, and may be empty. A comment in a block of code is no heading. */
export function sectionsOf(markdown: string): { heading: string; text: string }[] {
  const sections = [{ heading: '', text: '' }]
  let fence: string | undefined
  for (const line of markdown.split(/\r\n?|\n/)) {
    if (fence === undefined) fence = /^\s*(`{3,}(?!.*`)|~{3,})/.exec(line)?.[1]
    else if (line.trimStart().startsWith(fence)) fence = undefined
    if (fence === undefined && /^#+ /.test(line)) sections.push({ heading: line, text: '' })
    sections.at(-1)!.text += `${line}\n`
  }
  return sections
}
