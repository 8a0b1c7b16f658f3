/** Collects the pages of the site: its home page, and every file of the repository that links lead to from there. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, extname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const HOME = 'site/home.md'
const INDEX = 'docs/README.md'
const ORDERS_INDEX = 'docs/orders/README.md'
const OWN_PLACES = { [HOME]: 'index.md', [INDEX]: 'manual.md' }
const IMAGE = /\.(png|svg)$/
/** Code, which stays as it is, or the path of a link without a scheme. */
const CODE_OR_LINK = /(`+)[\s\S]*?\1|(?<=\]\()(?![a-z]+:)([^)#\s]+)/g
const LANGUAGES = ['ts', 'tsx', 'json', 'yaml', 'html']

export function writePages(folder) {
  rmSync(folder, { recursive: true, force: true })
  const paths = new Set([HOME, INDEX])
  for (const path of paths) {
    const relink = (match, _ticks, link) => {
      if (link === undefined) return match
      const target = posix.join(posix.dirname(path), link)
      paths.add(target)
      return `./${posix.relative(posix.dirname(placeOf(path)), placeOf(target))}`
    }
    const file = join(folder, placeOf(path))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(
      file,
      IMAGE.test(path) ? readFileSync(join(ROOT, path)) : markdownOf(path).replace(CODE_OR_LINK, relink),
    )
  }
}

/** Copies the index for language models, and the Markdown files to which its links lead. */
export function copyLlmsText(folder) {
  for (const path of ['llms.txt', 'docs']) cpSync(join(ROOT, path), join(folder, path), { recursive: true })
}

/** A group for each section of the manual's index, and one for the index of the order service. */
export function sidebar() {
  const [, ...sections] = markdownOf(INDEX).split(/^(?=## )/m)
  return [
    ...sections.map(section => groupOf(section, INDEX)),
    groupOf(markdownOf(ORDERS_INDEX), ORDERS_INDEX),
  ]
}

/** The heading of a section of an index, with the pages of its table. */
function groupOf(section, index) {
  return {
    text: /^#+ (.+)/.exec(section)[1],
    collapsed: false,
    items: [...section.matchAll(/^\| \[(.+?)\]\((.+?\.md)\)/gm)].map(([, text, page]) => ({
      text,
      link: `/${placeOf(posix.join(posix.dirname(index), page)).replace(/\.md$/, '')}`,
    })),
  }
}

function placeOf(path) {
  if (path in OWN_PLACES) return OWN_PLACES[path]
  const place = path.startsWith('docs/') ? posix.relative('docs', path) : `repository/${path}`
  return IMAGE.test(path) || path.endsWith('.md')
    ? place.replace(/README\.md$/, 'index.md')
    : `${place.replaceAll('.', '-')}.md`
}

/** A folder is shown as a list of its files, and a source file as code. */
function markdownOf(path) {
  const file = join(ROOT, path)
  if (path.endsWith('.md')) return readFileSync(file, 'utf8')
  const head = `---\nsearch: false\naside: false\nnext: false\n---\n\n# ${path}\n\n`
  if (statSync(file).isDirectory())
    return (
      head +
      readdirSync(file)
        .map(name => `- [${name}](${posix.basename(path)}/${name})\n`)
        .join('')
    )
  const language = LANGUAGES.find(name => extname(path) === `.${name}`) ?? 'text'
  const fence = '````'
  return `${head}${fence}${language}\n${readFileSync(file, 'utf8').trimEnd()}\n${fence}\n`
}
