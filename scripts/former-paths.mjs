/**
 * Up to 1.3 the order service was in `examples/orders`. Scripts, Prometheus configurations and the README of earlier
 * projects still name some of its files there, so the build writes those files. Git ignores them.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

/** The programs that a script may start from a built checkout. */
const PROGRAMS = ['service/main.js', 'training/main.js', 'training/import.js']

const POINTER = `# The order service has moved

The service's source and the tour of its code are now in [\`apps/orders\`](../../apps/orders/README.md).
The file \`alerts.yaml\` in this folder is a copy of the one there.
`

/** Call it in the project's root, after the compiler has removed the outputs of deleted sources. */
export function writeFormerPaths() {
  for (const path of PROGRAMS)
    writeIfChanged(`dist/examples/orders/${path}`, `import '#apps/orders/${path}'\n`)
  writeIfChanged('examples/orders/README.md', POINTER)
  writeIfChanged('examples/orders/alerts.yaml', readFileSync('apps/orders/alerts.yaml', 'utf8'))
}

/** A build may run beside tests that read these files, so it leaves a correct file alone. */
function writeIfChanged(path, text) {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}
