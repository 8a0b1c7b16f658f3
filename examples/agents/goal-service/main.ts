/** Runs the goal service until it is interrupted. */
import { once } from 'node:events'
import { join } from 'node:path'
import { createRuntime } from 'perdure'
import { indexManual } from '../manual-index.ts'
import { setup } from '../setup.ts'
import { goalAgents } from './agents.ts'
import { goalWorkflow } from './goal.ts'
import { goalRoutes } from './routes.ts'

await using example = await setup()
const { model, path, port } = example
const agents = goalAgents(model, indexManual())
const goal = goalWorkflow(agents, join(path, 'goals'))

await using runtime = await createRuntime({ actors: [goal], path })
await using server = goalRoutes(runtime, goal, agents)
console.log(await server.listen({ host: '127.0.0.1', port, backlog: 4_096 }))
await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')])
