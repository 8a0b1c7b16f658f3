/** Each fault strikes a host, or all of them, and returns what heals it. Faults may overlap. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Deployment, PORTS } from './deployment.ts'
import { from, HOSTS, othersThan, SHOP } from './network.ts'
import { waitFor } from './timeline.ts'

type Heal = () => void
type Fault = (deployment: Deployment, host: number) => Heal | Promise<Heal>

const FLAP_MS = 5000
const CLOCK_SHIFT_MS = 5 * 60_000

const drop = (host: number, ...senders: number[]) => ({ host, text: `${from(...senders)} drop` })

/** The host can reach only the shop. */
function cut({ network }: Deployment, host: number): Heal {
  const others = othersThan(host)
  return network.filter([drop(host, ...others), ...others.map(other => drop(other, host))])
}

function die(deployment: Deployment, host: number): Heal {
  if (!deployment.network.isUp(host)) return () => {}
  deployment.powerOff(host)
  return () => deployment.powerOn(host)
}

function shiftClocks(deployment: Deployment, hosts: readonly number[]): Heal {
  for (const host of hosts) deployment.shiftClock(host, CLOCK_SHIFT_MS)
  return () => {
    for (const host of hosts) deployment.shiftClock(host, 0)
  }
}

export const FAULTS = {
  none: () => () => {},
  die,
  cut,

  /** The host dies, and returns with another address. */
  renumber(deployment, host) {
    const boot = die(deployment, host)
    deployment.network.renumber(host)
    return boot
  },

  /** The other hosts get its packets, but it gets none of theirs. */
  deafen: ({ network }, host) => network.filter([drop(host, ...othersThan(host))]),

  /** The two other hosts reach this one, but not each other. */
  bridge({ network }, host) {
    const [left, right] = othersThan(host)
    return network.filter([drop(left!, right!), drop(right!, left!)])
  },

  flap(deployment, host) {
    let heal: Heal | undefined = cut(deployment, host)
    const timer = setInterval(() => {
      heal?.()
      heal = heal ? undefined : cut(deployment, host)
    }, FLAP_MS)
    return () => {
      clearInterval(timer)
      heal?.()
    }
  },

  /** 5 % of the packets between all hosts are lost. */
  lose: ({ network }) =>
    network.filter(
      HOSTS.map(host => ({ host, text: `${from(...othersThan(host))} numgen random mod 100 < 5 drop` })),
    ),

  /** A packet takes 20 ms from one host to another. Each link goes through VDE, since not every kernel has netem. */
  async delay(deployment) {
    const { network, directory } = deployment
    for (const host of HOSTS) {
      const socket = join(directory, `switch-${host}`)
      const start = (...command: string[]) => deployment.start({ name: command[0]!, host: SHOP, command })
      network.configure(SHOP, [
        `link add slow${host} up type bridge`,
        `tuntap add near${host} mode tap`,
        `tuntap add far${host} mode tap`,
        `link set near${host} master slow${host} up`,
        `link set far${host} master br0 up`,
      ])
      start('vde_switch', '--hub', '--tap', `near${host}`, '--sock', socket)
      await waitFor('the switch', () => existsSync(join(socket, 'ctl')))
      start('wirefilter', '-v', `${socket}:tap://far${host}`, '-d', '10')
      await waitFor('the wire', () =>
        network.run(SHOP, ['ip', 'link', 'show', `far${host}`]).includes('state UP'),
      )
    }
    network.moveLinks(host => `slow${host}`)
    return () => {
      network.moveLinks(() => 'br0')
      for (const host of HOSTS) network.configure(SHOP, [`link set far${host} nomaster`])
    }
  },

  /** A firewall forgets the host's open connections, and drops their packets. New connections work. */
  forget({ network }, host) {
    const sockets = network.isUp(host) ? network.run(host, ['ss', '-Htn', 'state', 'established']) : ''
    // The last digit of an address is the number of its host.
    const rules = [...sockets.matchAll(/:(\d+) +\S*10\.77\.0\.\d(\d)\]?:(\d+)/g)]
      .filter(([, , peer]) => Number(peer) !== host)
      .flatMap(([, port, peer, peerPort]) => [
        { host, text: `${from(Number(peer))} tcp sport ${peerPort} tcp dport ${port} drop` },
        { host: Number(peer), text: `${from(host)} tcp sport ${port} tcp dport ${peerPort} drop` },
      ])
    return network.filter(rules)
  },

  blockGateway: ({ network }, host) =>
    network.filter([{ host: SHOP, text: `${from(host)} tcp dport ${PORTS.providers} drop` }]),

  shiftClock: (deployment, host) => shiftClocks(deployment, [host]),

  /** To the members, this is the same as a wrong clock on the servers. */
  shiftAllClocks: deployment => shiftClocks(deployment, HOSTS),
} satisfies Record<string, Fault>

export type FaultName = keyof typeof FAULTS
