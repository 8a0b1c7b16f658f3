/**
 * The NATS library has one transport for a whole process: that of the latest `connect` or `wsconnect`, which every reconnect then uses.
 * A connection that is opened here keeps its own, and leaves that of the host's connections as it was.
 */
import {
  connect,
  getResolveFn,
  type NatsConnection,
  NatsConnectionImpl,
  ProtocolHandler,
  wsconnect,
} from '@nats-io/transport-node'

type Open = (options: { readonly port: number }) => Promise<NatsConnection>

/** The methods that read the process's transport, each before it awaits anything. */
const READERS = ['prepare', '_doDial', 'processInfo']

/** As `open(options)`, where `open` is `connect` or `wsconnect`. */
export async function openWithOwnTransport(open: Open, options: object): Promise<NatsConnection> {
  const nc = withTransport(open, () => {
    const made: NatsConnectionImpl = Reflect.construct(NatsConnectionImpl, [options])
    made.protocol = new ProtocolHandler(made.options, made)
    return made
  })
  for (const name of READERS) {
    const method = Reflect.get(nc.protocol, name).bind(nc.protocol)
    Reflect.set(nc.protocol, name, (...args: unknown[]) => withTransport(open, () => method(...args)))
  }
  await nc.protocol.dialLoop()
  return nc
}

function withTransport<Result>(open: Open, work: () => Result): Result {
  // Only the TCP transport resolves names.
  const before = getResolveFn() === undefined ? wsconnect : connect
  select(open)
  try {
    return work()
  } finally {
    select(before)
  }
}

/** The library does not export its transports. `open` selects one first, and then fails on these options without connecting. */
function select(open: Open): void {
  open({
    get port(): number {
      throw new Error('only selects a transport')
    },
  }).catch(() => {})
}
