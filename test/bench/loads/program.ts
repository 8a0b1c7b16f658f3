/** Measures one case, and prints its figures as JSON. Argument: a `Setting` as JSON. */
import { measure } from './measure.ts'

console.log(JSON.stringify(await measure(JSON.parse(process.argv[2]!))))
