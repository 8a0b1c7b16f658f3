/** The example's goal service in a process of its own. */
import { ChildProgram } from './child-program.ts'

interface GoalReply {
  readonly code: number
  readonly workflow_id?: string
  readonly status?: string
  readonly result?: string
  readonly error?: string
  readonly progress?: object
  readonly history?: readonly { readonly at: string; readonly step?: unknown }[]
}

export const GOAL_SERVICE = new URL('../../examples/agents/goal-service/main.ts', import.meta.url)

export class GoalService implements AsyncDisposable {
  readonly #program: URL
  readonly #args: readonly string[]
  readonly #env: Record<string, string>
  #child: ChildProgram

  constructor(path: string, modelUrl: string, env: Record<string, string> = {}, program = GOAL_SERVICE) {
    this.#program = program
    this.#env = env
    this.#args = ['--data', path, '--model-url', modelUrl, '--port', '0']
    this.#child = new ChildProgram(program, this.#args, { env })
  }

  /** Sends SIGKILL, and resolves when a new process listens. */
  async crash(): Promise<void> {
    await this.#child.end()
    this.#child = new ChildProgram(this.#program, this.#args, { env: this.#env })
    await this.#child.ready()
  }

  /** A POST if there is a body. */
  async request(path: string, body?: object): Promise<GoalReply> {
    const post = body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await fetch(`${await this.#child.ready()}/api/${path}`, post)
    return { code: response.status, ...((await response.json()) as object) }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#child.end()
  }
}
