/** A handle on a child process that runs till-program.ts. The process is killed when the test ends. */
import type { ChildProcess } from 'node:child_process'
import type { TestContext } from 'node:test'
import { ChildProgram } from '../child-program.ts'
import type { TillOutput, TillProgram } from './till-program.ts'

const PROGRAM = new URL('./till-program.ts', import.meta.url)

export class TillMember {
  readonly id: string
  /** All lines it has printed so far. */
  readonly logged: TillOutput[] = []
  readonly #child: ChildProgram

  private constructor(program: TillProgram) {
    this.id = program.cluster.member
    this.#child = new ChildProgram(PROGRAM, [JSON.stringify(program)])
    this.#child.output.on('line', line => this.logged.push(JSON.parse(line) as TillOutput))
  }

  /** Resolves once the member has joined. */
  static async start(t: Pick<TestContext, 'after'>, program: TillProgram): Promise<TillMember> {
    const member = new TillMember(program)
    t.after(() => member.kill())
    await member.#child.ready()
    return member
  }

  kill(): Promise<void> {
    return this.#child.end()
  }

  get process(): ChildProcess {
    return this.#child.process
  }

  /** The shards that it last reported as owned. */
  get owned(): readonly number[] {
    return this.logged.findLast(one => one.owned !== undefined)?.owned ?? []
  }

  /** The shards that failed on this member, with their errors. */
  get losses(): { readonly shard: number; readonly name: string; readonly message: string }[] {
    return this.logged.flatMap(({ message, facts }) =>
      message === 'a shard failed on this member and will be tried again' && facts?.error !== undefined
        ? [{ shard: facts.shard ?? -1, name: facts.error.name, message: facts.error.message }]
        : [],
    )
  }
}
