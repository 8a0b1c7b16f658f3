/** A program that runs a runtime on the directory it is given, until it is killed. */
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { counterMachine } from './engine-counter.ts'

export const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

const path = process.argv[2]
if (path !== undefined && import.meta.main) {
  await createRuntime({ actors: [counter], path })
  process.stdout.write('ready\n')
}
