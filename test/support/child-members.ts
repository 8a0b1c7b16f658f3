/** Members of one cluster, each in a child process that is killed when the test ends. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { ChildProgram } from './child-program.ts'

export class ChildMembers {
  /** A directory that all members share, for their side effects and by default for their journals. */
  readonly directory: string
  readonly #program: URL
  readonly #children = new Map<string, ChildProgram>()

  /** @param program takes its settings as JSON, prints a line once it has joined, and leaves the cluster on SIGTERM */
  constructor(t: Pick<TestContext, 'after'>, program: URL) {
    this.#program = program
    this.directory = mkdtempSync(join(tmpdir(), 'perdure-members-'))
    t.after(async () => {
      await Promise.all([...this.#children.values()].map(child => child.end()))
      rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
    })
  }

  /** Resolves once the member has joined. */
  async start(member: string, setting: object): Promise<void> {
    const child = new ChildProgram(this.#program, [JSON.stringify(setting)])
    this.#children.set(member, child)
    await child.ready()
  }

  async end(member: string, signal: NodeJS.Signals): Promise<void> {
    await this.#children.get(member)!.end(signal)
  }
}
