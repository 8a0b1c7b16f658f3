/** The files that are generated as a whole: the manual's index for language models, and the report of the public types. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Page, readPage } from '../manual.ts'
import { root } from '../root.ts'
import { child, children, nameOf, parseSource } from '../syntax.ts'

/** In the format of llmstxt.org. Its links lead to the pages in the package. */
export function llmsText(): Page {
  const { description } = JSON.parse(readPage('package.json').text)
  const lines = [...linesOfIndex('docs'), '', '## The order service', '', ...linesOfIndex('docs/orders')]
  return { path: 'llms.txt', text: ['# Perdure', '', `> ${description}`, ...lines, ''].join('\n') }
}

function linesOfIndex(folder: string): string[] {
  return readPage(`${folder}/README.md`)
    .text.split('\n')
    .flatMap(line => {
      const [, title, target, about] = /^\| \[(.+?)\]\((.+?)\) \| (.+) \|$/.exec(line) ?? []
      if (title !== undefined) return `- [${title}](${folder}/${target}): ${about}`
      return line.startsWith('## ') ? ['', line, ''] : []
    })
}

/** Without comments, and sorted, so that only a change of the types changes it. */
export function publicTypes(): Page {
  const exported: string[] = []
  const declared: string[] = []
  for (const file of readdirSync(join(root, 'dist/bundle')).filter(name => name.endsWith('.d.ts'))) {
    const { text, program } = parseSource(file, readPage(`dist/bundle/${file}`).text)
    for (const statement of children(program, 'body')) {
      const node = child(statement, 'declaration') ?? statement
      if (statement.type === 'ExportNamedDeclaration' && !file.startsWith('types-'))
        for (const one of [node, ...children(node, 'specifiers'), ...children(node, 'declarations')]) {
          const name = nameOf(child(one, 'exported') ?? child(one, 'id'))
          if (name !== undefined) exported.push(`${file} exports ${name}`)
        }
      if (/^(Import|Export)/.test(node.type)) continue
      // The bundler numbers names that occur twice.
      declared.push(text.slice(node.start, node.end).replace(/\s*\/\*\*[\s\S]*?\*\/|\b\$\d+/g, ''))
    }
  }
  const lines = ["// Written by 'npm run docs'.", ...new Set(exported.sort()), '', ...declared.sort(), '']
  return { path: 'test/contracts/public-types.txt', text: lines.join('\n') }
}
