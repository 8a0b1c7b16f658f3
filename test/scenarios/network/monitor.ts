/** What a proxy and an operator see of the members and the servers. */
import { Agent, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { shardReports } from '#runtime/tools/cli/sources/shard-reports.ts'
import { withCluster } from '#runtime/tools/cli/sources/source.ts'
import { type Deployment, type Member, PORTS, SERVERS, TOKEN } from './deployment.ts'
import { HOSTS } from './network.ts'
import { repeat } from './timeline.ts'

/** In entries or messages. Under load, a copy is never quite up to date. */
const LAG_MAX = 100

interface Stream {
  readonly name: string
  readonly cluster?: {
    readonly leader?: string
    /** `active` is the time since it was last heard of, in nanoseconds. */
    readonly replicas?: { active: number; lag?: number }[]
  }
}

export class Monitor {
  /** By host: the streams that its server leads, and the names of its clients. */
  readonly led = new Map<number, Stream[]>()
  readonly clients = new Map<number, string[]>()
  readonly #deployment: Deployment
  readonly #streamNames = new Set<string>()
  readonly #agent = new Agent({ keepAlive: true, timeout: 4000 })

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    for (const member of [...deployment.members, ...deployment.labelMembers])
      void repeat(1, () => this.#probe(member))
    for (const host of HOSTS) void repeat(2, () => this.#readServer(host))
  }

  /** Without a response, the status is 0. */
  ask(host: number, port: number, path: string, seconds = 2, message?: object) {
    const options = {
      agent: this.#agent,
      method: message ? 'POST' : 'GET',
      headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' },
      signal: AbortSignal.timeout(seconds * 1000),
    }
    return new Promise<{ status: number; body: string }>(resolve => {
      const fail = (error: Error) => resolve({ status: 0, body: error.message })
      request(`http://${this.#deployment.network.addressOf(host)}:${port}${path}`, options, response =>
        text(response).then(body => resolve({ status: response.statusCode!, body }), fail),
      )
        .on('error', fail)
        .end(JSON.stringify(message))
    })
  }

  /** What `perdure shards` shows, with hosts in place of members. */
  readShards(clusterName = 'perdure') {
    return withCluster({ nats: SERVERS, clusterName }, async cluster => {
      const { members } = await cluster.tables()
      const hostOf = (id?: string) => Number(members.find(member => member.id === id)?.zone?.at(-1))
      const reports = await shardReports(cluster)
      return reports.map(report => ({
        ...report,
        owner: hostOf(report.owner),
        standby: hostOf(report.standby),
      }))
    })
  }

  /** Empty if each member is ready, and each shard has its owner and a standby that has caught up. */
  async findDefects(): Promise<string[]> {
    const { members, labelMembers, layout, timeline } = this.#deployment
    const unready = [...members, ...labelMembers].filter(member => !member.isReady)
    const defects = unready.map(({ name }) => `${name} is not ready`)
    if (defects.length === 0) defects.push(...(await this.#findShardDefects('perdure')))
    if (defects.length === 0 && layout.hasWorker) defects.push(...(await this.#findShardDefects('labels')))
    timeline.noteChange('defects', defects.join('; ') || 'none')
    return defects
  }

  async #findShardDefects(cluster: string): Promise<string[]> {
    try {
      return (await this.readShards(cluster))
        .filter(({ problem, lag }) => problem !== undefined || lag === undefined || lag > LAG_MAX)
        .map(
          ({ shard, problem, lag }) =>
            `shard ${shard} of ${cluster}: ${problem ?? `its standby's lag is ${lag}`}`,
        )
    } catch (error) {
      return [`the shards of ${cluster} cannot be read: ${error}`]
    }
  }

  /** The streams that lack a leader or a replica. */
  findWeakStreams(): string[] {
    const whole = [...this.led.values()]
      .flat()
      .filter(({ cluster }) =>
        cluster?.replicas?.every(({ active, lag = 0 }) => active < 3e9 && lag < LAG_MAX),
      )
    return [...this.#streamNames].filter(name => !whole.some(stream => stream.name === name))
  }

  /** For the timeline of a failed round. */
  async noteDetails(): Promise<void> {
    const { timeline } = this.#deployment
    timeline.note('shards', JSON.stringify(await this.readShards().catch(String)))
    for (const host of HOSTS) {
      const { body } = await this.ask(host, PORTS.monitor, '/jsz?consumers=true&config=true', 10)
      timeline.note(`nats-${host} /jsz`, body.replace(/\n */g, ''))
    }
  }

  async #probe(member: Member): Promise<void> {
    const { status, body } = await this.ask(member.host, member.probePort, '/readyz')
    member.isReady = status === 200
    member.hasStarted ||= member.isReady
    this.#deployment.timeline.noteChange(`${member.name} /readyz`, `${status} ${body.trim()}`)
  }

  async #readServer(host: number): Promise<void> {
    const read = async (path: string) => {
      const { status, body } = await this.ask(host, PORTS.monitor, path)
      return status === 200 ? JSON.parse(body) : {}
    }
    const server = `nats-${host}`
    const [jsz, connz] = await Promise.all([read('/jsz?streams=true'), read('/connz')])
    const streams: Stream[] = jsz.account_details?.[0]?.stream_detail ?? []
    const led = streams.filter(({ cluster }) => cluster?.leader === server)
    const connections: { name?: string; ip: string }[] = connz.connections ?? []
    const clients = connections.flatMap(({ name, ip }) => (name ? `${name} on host ${ip.at(-1)}` : []))
    for (const { name } of streams) this.#streamNames.add(name)
    this.led.set(host, led)
    this.clients.set(host, clients)
    const names = [...led.map(({ name }) => name), ...(jsz.meta_cluster?.leader === server ? ['meta'] : [])]
    this.#deployment.timeline.noteChange(`${server} leads`, names.sort().join(' '))
    this.#deployment.timeline.noteChange(`${server} serves`, clients.sort().join(', '))
  }
}
