/** Runs one bench for on-source.ts, and prints its lines as JSON. Arguments: its name, and its options as JSON. */
import type { Bench } from './bench.ts'

const [name, options] = process.argv.slice(2) as [string, string]
const bench: Bench = (await import(`./${name}.ts`))[`${name}Bench`]
const progress = (what: string) => console.error(`· ${what}`)
for await (const line of bench.run({ ...JSON.parse(options), progress })) console.log(JSON.stringify(line))
