/** The order actor with services that always succeed, as a module for a runtime in a child process. */
import { PipelineWorld } from '../examples/orders/actors/pipeline-world.js'

const world = new PipelineWorld()
world.answerAll()

export const order = world.definition
