/**
 * The runtime of the busy bench, in a process of its own, so that its CPU time and its writes are not mixed with those of
 * the publisher. Argument: a `Setting` as JSON. It answers each `Request` of its parent.
 */
import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime, defineMachine } from 'perdure'
import { streamSource } from 'perdure/nats'
import { assign, createMachine } from 'xstate'
import { mintLastingId } from '#runtime/core/util/command-id.ts'
import { inFlight } from '../in-flight.ts'
import { IN_FLIGHT, keyOf, lastCommitIn, pace, type Request, type Setting, type Usage } from './load.ts'

const { way, path, servers, actors }: Setting = JSON.parse(process.argv[2]!)

/** A machine that never ends, with a context of 100 bytes and a timer that each event restarts. */
const device = defineMachine({
  type: 'device',
  machine: createMachine({
    context: {
      tenant: 'tenant-one',
      site: 'site-twelve',
      firmware: '1.0.12',
      amps: 16,
      lastSeen: 0,
      beats: 0,
    },
    initial: 'online',
    on: {
      BEAT: {
        target: '.online',
        actions: assign({ lastSeen: ({ event }) => event.at, beats: ({ context }) => context.beats + 1 }),
      },
    },
    states: { online: { after: { 3600000: 'offline' } }, offline: {} },
  }),
})

const source = streamSource({
  name: 'uplink',
  servers,
  stream: 'ORDERS',
  route: (message, to) => to.actor(device, message.string()).send({ type: 'BEAT', at: message.at }),
})

const runtime = await createRuntime({ actors: [device], path, sources: way === 'source' ? [source] : [] })
const handleOf = (number: number) => runtime.actor(device, keyOf(number, actors))

async function send(number: number): Promise<void> {
  const options = way === 'send with an id' ? { id: mintLastingId() } : undefined
  await handleOf(number).send({ type: 'BEAT', at: Date.now() }, options)
}

async function usage(): Promise<Usage> {
  const { user, system } = process.cpuUsage()
  const io = existsSync('/proc/self/io') ? readFileSync('/proc/self/io', 'utf8') : ''
  const { position } = await runtime.stats()
  const { number: commits } = lastCommitIn(path)
  return { position, commits, cpuUs: user + system, writtenBytes: Number(/wchar: (\d+)/.exec(io)?.[1]) }
}

async function answer({ send: load, entries }: Request): Promise<Usage> {
  if (load !== undefined) await pace(load, send)
  while ((await runtime.stats()).position < entries) await delay(50)
  return usage()
}

const start = async (number: number) => void (await handleOf(number).start(undefined))
await inFlight(actors, IN_FLIGHT, start, () => {})
process.on('message', async (request: Request) => process.send!(await answer(request)))
process.on('disconnect', () => void runtime.stop())
process.send!('ready')
