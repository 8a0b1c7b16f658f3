/** `npm run import`: loads the history in a file of orders into the profiles of a running service. */
import { importHistory } from './import/history.ts'
import { readImportOptions, usage } from './import/options.ts'
import { printable } from './progress.ts'

try {
  const options = readImportOptions(process.argv.slice(2), process.env)
  console.log(options ? await importHistory(options) : usage)
} catch (error) {
  console.error(printable(`import: ${error instanceof Error ? error.message : error}`))
  process.exit(1)
}
