/**
 * Lists the texts in the source that a user may read (errors, log lines, help, descriptions), for a review of their
 * wording: `npm run messages`, or with path prefixes `npm run messages -- runtime/tools/cli journal`.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { parseSync, Visitor } from 'oxc-parser'

const FOLDERS = ['actors', 'machines', 'journal', 'cluster', 'runtime']
/** At least two words, and no SQL. */
const PROSE = /[a-z]{2}\S* \S*[a-z]{2}/i
const SQL = /^\W*(SELECT|INSERT|UPDATE|DELETE|CREATE|ALTER|DROP|PRAGMA|WITH)\b/

const prefixes = process.argv.slice(2)
const files = FOLDERS.flatMap(folder =>
  readdirSync(folder, { recursive: true }).map(name => `${folder}/${name}`),
)
  .filter(file => file.endsWith('.ts'))
  .filter(file => prefixes.length === 0 || prefixes.some(prefix => file.startsWith(prefix)))
  .sort()

for (const file of files) {
  const source = readFileSync(file, 'utf8')
  const print = ({ start, end }, words) => {
    if (!PROSE.test(words) || SQL.test(words)) return
    const line = source.slice(0, start).split('\n').length
    console.log(`${file}:${line}  ${source.slice(start + 1, end - 1).replace(/\s+/g, ' ')}`)
  }
  new Visitor({
    Literal: node => print(node, typeof node.value === 'string' ? node.value : ''),
    TemplateLiteral: node => print(node, node.quasis.map(({ value }) => value.raw).join('value')),
  }).visit(parseSync(file, source).program)
}
