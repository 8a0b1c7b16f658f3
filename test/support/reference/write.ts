/** `npm run docs`: rewrites the generated parts of the reference. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readPage } from '../manual.ts'
import { root } from '../root.ts'
import { generatedPages } from './pages.ts'

for (const { path, text } of generatedPages()) {
  if (text === readPage(path).text) continue
  writeFileSync(join(root, path), text)
  console.log(`wrote ${path}`)
}
