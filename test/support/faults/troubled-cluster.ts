/** Three NATS servers, members in child processes, a worker and two consumers, all with default limits and busy with slow-jobs.ts. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Client, type ConsumerGroup, connect, createWorker } from '#runtime/index.ts'
import { ChildProgram } from '../child-program.ts'
import { temporaryDirectory } from '../journal-files.ts'
import { type NatsCluster, startNatsCluster } from '../nats/start-cluster.ts'
import { stopwatch } from '../timeouts.ts'
import { ended, until } from '../until.ts'
import { between, type Link } from './link.ts'
import { type Beginning, beginningsIn, type Job, STEPS, slowJobs } from './slow-jobs.ts'
import type { MemberFault, MemberLine } from './slow-jobs-child.ts'

const PROGRAM = new URL('./slow-jobs-child.ts', import.meta.url)
/** Preloaded in every thread of a member, so that all read the same false clock. */
const FALSE_CLOCK = `const threads = require('node:worker_threads'), now = Date.now
const skewMs = threads.getEnvironmentData('skewMs') ?? new Int32Array(new SharedArrayBuffer(4))
threads.setEnvironmentData('skewMs', skewMs)
Date.now = () => now() + Atomics.load(skewMs, 0)`
const JOBS_BEFORE = 32
const JOB_EVERY_MS = 250
/** On a machine that cannot keep up, the load must not grow without end. */
const JOBS_MAX = 200

interface Member {
  readonly child: ChildProgram
  readonly links: readonly Link[]
  status?: MemberLine['status']
}

/** A step or event that began twice or has no result, and who began it first. */
export interface Harm {
  readonly key: string
  readonly by: string
  readonly what: string
}

export class TroubledCluster {
  nats!: NatsCluster
  readonly members = new Map<string, Member>()
  readonly log: string[] = []
  readonly #directory = temporaryDirectory()
  readonly #jobs = slowJobs(this.#directory.path, 'worker')
  readonly #ends: (() => unknown)[] = []
  #client!: Client
  #group!: Pick<ConsumerGroup<never>, 'status'>
  #started = 0

  static async start(t: TestContext): Promise<TroubledCluster> {
    const cluster = new TroubledCluster()
    t.after(async () => {
      for (const end of cluster.#ends.reverse()) await end()
      await cluster.nats.stop()
      cluster.#directory.remove()
    })
    await cluster.#start()
    return cluster
  }

  async #start(): Promise<void> {
    const { path } = this.#directory
    // Members must not learn a way around their links.
    this.nats = await startNatsCluster({ advertises: false, cores: 1 })
    writeFileSync(join(path, 'clock.cjs'), FALSE_CLOCK)
    await this.join('a')
    await Promise.all([this.join('b'), this.join('c')])
    await this.settled()
    const { job, queued } = this.#jobs
    const log = (fields: object, message: string) =>
      void this.log.push(`${message} ${JSON.stringify(fields)}`)
    const common = { servers: this.nats.urls, logger: { warn: log, error: log } }
    this.#client = await connect({ ...common, actors: [job] })
    this.#ends.push(() => this.#client.close())
    const worker = await createWorker({ ...common, queue: 'slow', activities: queued, concurrency: 200 })
    this.#ends.push(() => worker.stop())
    const group = await this.#client.consumerGroup('slow', job)
    const { work } = slowJobs(path, 'consumer')
    for (const _ of [1, 2]) group.consume(({ event, signal }) => work({ input: event.job, signal }))
    this.#group = group
  }

  async join(id: string): Promise<void> {
    const { path } = this.#directory
    const links = await Promise.all(this.nats.urls.map(between))
    const child = new ChildProgram(PROGRAM, [path, id, ...links.map(({ url }) => url)], {
      execArgv: ['--require', join(path, 'clock.cjs')],
    })
    this.#ends.push(() => child.end().then(() => Promise.all(links.map(link => link.close()))))
    const member: Member = { child, links }
    this.members.set(id, member)
    child.output.on('line', line => {
      const { status, log }: MemberLine = JSON.parse(line)
      if (log === undefined) member.status = status
      else this.log.push(`${id}: ${log}`)
    })
    await child.ready()
  }

  member(id: string): Member {
    return this.members.get(id)!
  }

  inject(id: string, fault: MemberFault): void {
    this.member(id).child.process.stdin!.write(`${JSON.stringify(fault)}\n`)
  }

  /** Resolves once all shards are where they belong, on all members but that one. */
  async settled(except?: string): Promise<void> {
    const members = [...this.members].flatMap(([id, member]) => (id === except ? [] : [member]))
    for (const member of members) member.status = undefined
    await until(
      () => members.every(({ status }) => status?.among === members.length) || undefined,
      () => this.log.join('\n'),
    )
  }

  get beginnings(): Beginning[] {
    return beginningsIn(this.#directory.path)
  }

  /** Causes trouble while steps run and new ones are ordered. They end after the trouble, or after `stepMs`. */
  async during(
    trouble: () => Promise<void>,
    stepMs: number,
  ): Promise<{ harms: Harm[]; jobs: number; longestWaitMs: number }> {
    const gate = join(this.#directory.path, `gate-${this.#started}`)
    const jobs: Job[] = []
    const waitsMs: Promise<number>[] = []
    const handleOf = ({ key }: Job) => this.#client.actor(this.#jobs.job, key)
    const order = (): void => {
      if (jobs.length === JOBS_MAX) return
      const job = { key: `j-${this.#started++}`, step: STEPS[jobs.length % STEPS.length]!, gate, ms: stepMs }
      jobs.push(job)
      waitsMs.push(until(() => handleOf(job).start(job)).then(stopwatch()))
    }
    this.log.length = 0
    const before = this.beginnings.length
    for (let count = 0; count < JOBS_BEFORE; count++) order()
    await until(() => this.beginnings.length >= before + 2 * JOBS_BEFORE || undefined)
    const traffic = setInterval(order, JOB_EVERY_MS)
    await trouble()
      .then(() => this.settled())
      .finally(() => clearInterval(traffic))
    const longestWaitMs = Math.max(...(await Promise.all(waitsMs)))
    writeFileSync(gate, '')
    const outputs = await ended(Promise.all(jobs.map(job => handleOf(job).output())))
    await until(async () => (await this.#group.status()).handled === this.#started || undefined)
    const { beginnings } = this
    return {
      harms: jobs.flatMap((job, at) => harmsOf(job, outputs[at], beginnings)),
      jobs: jobs.length,
      longestWaitMs,
    }
  }
}

function harmsOf({ key, step }: Job, output: unknown, beginnings: readonly Beginning[]): Harm[] {
  const all = beginnings.filter(beginning => beginning.key === key)
  const steps = all.filter(({ by }) => by !== 'consumer')
  const events = all.length - steps.length
  const harms: Harm[] = []
  if (steps.length !== 1 || output !== 'done')
    harms.push({ key, by: steps[0]?.by ?? 'nobody', what: `${step} began ${steps.length} times: ${output}` })
  if (events !== 1) harms.push({ key, by: 'consumer', what: `began ${events} times` })
  return harms
}
