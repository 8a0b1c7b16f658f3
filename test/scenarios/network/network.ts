/**
 * Three hosts on a bridge, each a network namespace. The bridge is in this process's namespace, which is a fourth host:
 * the shop, with the name server. Nothing links them to the machine's network.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'

export const SHOP = 0
export const HOSTS = [1, 2, 3]

export const othersThan = (host: number) => HOSTS.filter(other => other !== host)
/** A host has the first of these, until it is renumbered. */
const addressesOf = (host: number) => [`10.77.0.1${host}`, `10.77.0.2${host}`] as const
const macOf = (host: number) => `02:00:00:00:77:0${host}`

/** The part of a rule that matches the packets of these hosts. */
export const from = (...hosts: number[]) => `ip saddr { ${hosts.flatMap(addressesOf)} }`

/** A rule of nftables for the packets that reach a host. */
export interface Rule {
  readonly host: number
  readonly text: string
}

export class Network {
  readonly #directory: string
  readonly #plugged = new Set([SHOP])
  readonly #renumbered = new Set<number>()
  readonly #rules = new Set<Rule>()
  #bridgeOf = (_host: number) => 'br0'

  constructor(directory: string) {
    const isIsolated = process.pid === 1 && Object.keys(networkInterfaces()).length === 0
    assert.ok(isIsolated, 'a round changes mounts and links, so it runs only in the namespaces of run.ts')
    this.#directory = directory
    this.configure(SHOP, [`link add br0 address ${macOf(SHOP)} type bridge`])
    this.#bringUp(SHOP, 'br0')
    for (const host of HOSTS) this.plugIn(host)
    this.#serveNames()
  }

  addressOf(host: number): string {
    return addressesOf(host)[this.#renumbered.has(host) ? 1 : 0]
  }

  isUp(host: number): boolean {
    return this.#plugged.has(host)
  }

  /** The arguments of `spawn` that run a command on a host. */
  commandOn(host: number, words: readonly string[]): [string, string[]] {
    if (host === SHOP) return [words[0]!, words.slice(1)]
    return ['nsenter', [`--net=${this.#namespaceOf(host)}`, ...words]]
  }

  run(host: number, words: readonly string[], input?: string): string {
    return execFileSync(...this.commandOn(host, words), { input, encoding: 'utf8' })
  }

  configure(host: number, ipCommands: readonly string[]): void {
    this.run(host, ['ip', '-batch', '-'], ipCommands.join('\n'))
  }

  /** The namespace is new, so the host knows none of its former connections. */
  plugIn(host: number): void {
    const namespace = this.#namespaceOf(host)
    writeFileSync(namespace, '')
    this.run(SHOP, ['unshare', `--net=${namespace}`, 'true'])
    this.configure(SHOP, [
      `link add host${host} type veth peer name eth0 address ${macOf(host)} netns ${namespace}`,
      `link set host${host} master ${this.#bridgeOf(host)} up`,
    ])
    this.#plugged.add(host)
    this.#loadRules(host)
    this.#bringUp(host, 'eth0')
  }

  unplug(host: number): void {
    this.#plugged.delete(host)
    this.configure(SHOP, [`link del host${host}`])
    this.run(SHOP, ['umount', '--lazy', this.#namespaceOf(host)])
  }

  /** For a host that is unplugged. */
  renumber(host: number): void {
    this.#renumbered.add(host)
  }

  moveLinks(bridgeOf: (host: number) => string): void {
    this.#bridgeOf = bridgeOf
    for (const host of HOSTS)
      if (this.isUp(host)) this.configure(SHOP, [`link set host${host} master ${bridgeOf(host)}`])
  }

  /** @returns what removes these rules, and leaves those of other faults */
  filter(rules: readonly Rule[]): () => void {
    const hosts = new Set(rules.map(rule => rule.host))
    for (const rule of rules) this.#rules.add(rule)
    for (const host of hosts) this.#loadRules(host)
    return () => {
      for (const rule of rules) this.#rules.delete(rule)
      for (const host of hosts) this.#loadRules(host)
    }
  }

  #loadRules(host: number): void {
    if (!this.isUp(host)) return
    const rules = [...this.#rules].filter(rule => rule.host === host).map(rule => rule.text)
    const script = `flush ruleset
      table ip faults {
        chain input {
          type filter hook input priority 0
          ${rules.join('\n')}
        }
      }\n`
    this.run(host, ['nft', '-f', '-'], script)
  }

  #namespaceOf(host: number): string {
    return join(this.#directory, `host-${host}.net`)
  }

  /** With fixed neighbors, a dead host is silent as in a cloud. Otherwise ARP would report it as unreachable. */
  #bringUp(host: number, device: string): void {
    const neighbors = [SHOP, ...HOSTS].filter(other => other !== host)
    this.configure(host, [
      'link set lo up',
      `addr add ${this.addressOf(host)}/24 dev ${device}`,
      `link set ${device} up`,
      ...neighbors.flatMap(other =>
        addressesOf(other).map(
          ip => `neigh replace ${ip} lladdr ${macOf(other)} dev ${device} nud permanent`,
        ),
      ),
    ])
  }

  /** The NATS client asks DNS itself, so /etc/hosts would not do. */
  #serveNames(): void {
    const settings = join(this.#directory, 'resolv.conf')
    writeFileSync(settings, `nameserver ${this.addressOf(SHOP)}\n`)
    this.run(SHOP, ['mount', '--bind', settings, '/etc/resolv.conf'])
    const socket = createSocket('udp4', (query, { port, address }) => {
      const host = HOSTS.find(one => query.toString('latin1').toLowerCase().includes(`nats-${one}`))
      socket.send(answerQuery(query, host === undefined ? undefined : this.addressOf(host)), port, address)
    })
    socket.bind(53, this.addressOf(SHOP))
  }
}

/** RFC 1035, section 4.1. Without an address, the name does not exist. */
function answerQuery(query: Buffer, address: string | undefined): Buffer {
  const header = Buffer.alloc(12)
  const typeAt = query.indexOf(0, header.length) + 1
  const question = query.subarray(header.length, typeAt + 4)
  const hasAnswer = address !== undefined && query.readUInt16BE(typeAt) === 1
  header.writeUInt16BE(query.readUInt16BE(0), 0)
  header.writeUInt16BE(address === undefined ? 0x8583 : 0x8580, 2)
  header.writeUInt16BE(1, 4)
  header.writeUInt16BE(Number(hasAnswer), 6)
  if (!hasAnswer) return Buffer.concat([header, question])
  // The question's name, type A, class IN, no caching, and four bytes of data.
  const record = Buffer.from('c00c 0001 0001 00000000 0004'.replaceAll(' ', ''), 'hex')
  return Buffer.concat([header, question, record, Buffer.from(address.split('.').map(Number))])
}
