/** `npm run docs`: rewrites the generated parts of the reference. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readPage, root } from '../manual.js'
import { generatedPages } from './pages.js'

for (const { path, text } of generatedPages()) {
  if (text === readPage(path).text) continue
  writeFileSync(join(root, path), text)
  console.log(`wrote ${path}`)
}
