/** `npm run release:surface` adds the new names of this build to `surface.txt`. It never removes one. */
import { writeFileSync } from 'node:fs'
import { listSurface, readReleasedSurface, SURFACE_FILE } from './surface.ts'

const released = readReleasedSurface()
const added = [...new Set(await listSurface())].filter(line => !released.includes(line))
writeFileSync(SURFACE_FILE, `${[...released, ...added].sort().join('\n')}\n`)
console.log([...added, `New lines in ${SURFACE_FILE}: ${added.length}`].join('\n'))
