/** Runs `begin` of a release, and kills itself. Its arguments are the version and the `Host` as JSON. */

// Perdure stores the arguments of its process and the stacks of errors. An archive must contain no local paths.
const [version, host] = process.argv.slice(2)
process.argv = ['node', 'begin.ts']
Error.stackTraceLimit = 0

const { begin } = await import(`./${version}/begin.ts`)
await begin(JSON.parse(host!))
process.kill(process.pid, 'SIGKILL')
