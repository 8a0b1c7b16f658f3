/**
 * `perdure schedule`: creates, shows, pauses, triggers and removes schedules.
 */
import { Command, InvalidArgumentError, Option } from 'commander'
import { type Address, addressOf, idOf } from '../../../actors/address.js'
import { toErrorValue } from '../../../actors/codec.js'
import type { ActorEvent } from '../../../actors/command.js'
import type { Api } from '../../../actors/contract.js'
import { InvalidEventError, NotBornError } from '../../../actors/errors.js'
import type { ActorView, ListedView } from '../../../actors/views.js'
import {
  assertPattern,
  SCHEDULE_TYPE,
  type ScheduleContext,
  type SchedulePlan,
} from '../../../machines/index.js'
import { payload, someText } from '../arguments.js'
import { printJson, printLine, printTable } from '../output.js'
import { pagesOf } from '../pages.js'
import { shownTime, shownValue } from '../shown.js'
import { type SourceFlags, withApi, withSourceOptions } from '../source.js'
import { withHelp } from '../with-help.js'

interface Flags extends SourceFlags {
  readonly json?: boolean
}

interface SetFlags extends Flags {
  readonly timeZone: string
  readonly missed: SchedulePlan['missed']
  readonly overlap: SchedulePlan['overlap']
}

export function scheduleCommand(): Command {
  const command = new Command('schedule')
    .summary('actors started by a cron pattern: set, list, pause, trigger')
    .description('Schedules: at each tick of a cron pattern an actor is started.')
    .addCommand(setting())
    .addCommand(
      withHelp(
        withSourceOptions(
          new Command('list').description('List the schedules. Works on a stopped runtime too.'),
        ).action(list),
        ['schedule list'],
      ),
    )
    .addCommand(
      steering('pause', 'Start nothing until it is resumed.', 'is paused', reason => ({
        type: 'PAUSE',
        reason,
      })).argument('<reason>', 'shown in the list', someText),
    )
    .addCommand(
      steering(
        'resume',
        'Continue with the next tick.',
        'is resumed',
        () => ({ type: 'RESUME' }),
        'clock.waiting',
      ),
    )
    .addCommand(steering('trigger', 'Start an actor now.', 'starts one', () => ({ type: 'TRIGGER' })))
    .addCommand(backfilling())
    .addCommand(
      steering(
        'remove',
        'Remove the schedule. Actors that it has started keep running.',
        'is removed',
        () => ({ type: 'REMOVE' }),
      ),
    )
  return withHelp(command, [
    `schedule set nightly '0 3 * * *' report '{"for":"ann"}' --time-zone Europe/Berlin`,
    `schedule pause nightly 'the printer is broken'`,
  ])
}

function setting(): Command {
  const command = new Command('set')
    .description(
      'Start an actor at each tick, under the key ID-TICK. An existing schedule with this id is changed.',
    )
    .argument('<id>', 'its name', someText)
    .argument('<cron>', 'minute hour day month weekday; with a sixth field before them, seconds')
    .argument('<type>', 'of the actors it starts')
    .argument('[input]', "what each is started with, as a JSON object; 'at', the tick, is added", payload)
    .option('--time-zone <zone>', 'IANA name, as Europe/Berlin', 'UTC')
    .addOption(
      new Option('--missed <which>', 'ticks that came while no runtime was there to start')
        .choices(['last', 'all', 'skip'])
        .default('last'),
    )
    .addOption(
      new Option('--overlap <what>', 'a tick while the actor of the one before is still at work')
        .choices(['skip', 'queue', 'allow'])
        .default('skip'),
    )
    .action(set)
  return withHelp(withSourceOptions(command), [
    `schedule set nightly '0 3 * * *' report '{"for":"ann"}' --time-zone Europe/Berlin`,
  ])
}

async function set(
  id: string,
  cron: string,
  type: string,
  input: Record<string, unknown> | undefined,
  { timeZone, missed, overlap, ...flags }: SetFlags,
): Promise<void> {
  const address = addressOf(SCHEDULE_TYPE, id)
  const pattern = { cron, timeZone }
  try {
    assertPattern(pattern)
  } catch (error) {
    throw new InvalidEventError(address, 'a cron pattern and a time zone', toErrorValue(error).message)
  }
  const plan: SchedulePlan = { pattern, type, input: input ?? {}, missed, overlap }
  const snapshot = await withApi(flags, async api => {
    const { types } = await api.describe()
    if (!types.some(one => one.type === type))
      throw new InvalidEventError(address, `a type of ${types.map(one => one.type).join(', ')}`, `'${type}'`)
    return (await api.ask({ address, event: { type: 'SET', plan }, start: { input: { id, plan } } })).snapshot
  })
  if (flags.json) return printJson(shownSchedule(snapshot))
  printLine(`${id} starts ${type} at '${cron}', ${timeZone}`)
}

async function list(flags: Flags): Promise<void> {
  const schedules = await withApi(flags, schedulesOf)
  if (flags.json) {
    for (const one of schedules) printJson(one)
    return
  }
  if (schedules.length === 0) return printLine('no schedules')
  printTable(
    ['schedule', 'starts', 'cron', 'time zone', 'next', 'started', 'skipped', 'failed', 'last failure'],
    schedules.map(one => [
      one.id,
      one.type,
      one.cron,
      one.timeZone,
      one.paused === undefined ? shownTime(one.next) : `paused: ${one.paused}`,
      one.started,
      one.skipped,
      one.failed,
      shownValue(one.failure),
    ]),
    [5, 6, 7],
  )
}

async function schedulesOf(api: Api): Promise<ReturnType<typeof shownSchedule>[]> {
  const found: ReturnType<typeof shownSchedule>[] = []
  const all = pagesOf<ListedView>(last => api.list({ type: SCHEDULE_TYPE, after: last?.id }))
  for await (const { id } of all) {
    const view = await api.get({ address: id })
    if (view !== undefined && !isRemoved(view)) found.push(shownSchedule(view))
  }
  return found
}

function isRemoved({ value }: ActorView): boolean {
  return (value as { clock?: unknown }).clock === 'removed'
}

function shownSchedule({ id, context }: ActorView) {
  const { plan, next, paused, started, skipped, failed, failure } = context as ScheduleContext
  const { pattern, type, input, missed, overlap } = plan
  const times = { next, paused, started, skipped, failed, failure }
  return { id: idOf(id).key, type, ...pattern, input, missed, overlap, ...times }
}

function backfilling(): Command {
  const command = new Command('backfill')
    .description('Start an actor for each tick of a past period.')
    .argument('<id>', 'of the schedule', someText)
    .argument('<from>', 'as 2026-05-01T02:00:00Z, included', date)
    .argument('<to>', 'the same way', date)
    .action(async (id: string, from: number, to: number, flags: Flags) => {
      await steer(id, { type: 'BACKFILL', id: `${from}/${to}`, from, to }, flags, 'starts them')
    })
  return withHelp(withSourceOptions(command), [
    'schedule backfill nightly 2026-05-01T00:00:00Z 2026-05-04T00:00:00Z',
  ])
}

function date(text: string): number {
  const time = Date.parse(text)
  if (Number.isNaN(time)) throw new InvalidArgumentError('expected a time, as 2026-05-01T02:00:00Z.')
  return time
}

/** @param until the state to wait for */
function steering(
  name: string,
  description: string,
  done: string,
  eventOf: (reason: string) => ActorEvent,
  until?: string,
): Command {
  const command = new Command(name).description(description).argument('<id>', 'of the schedule', someText)
  command.action(async (id: string, ...given: unknown[]) => {
    const reason = typeof given[0] === 'string' ? given[0] : ''
    await steer(id, eventOf(reason), command.opts<Flags>(), done, until)
  })
  return withHelp(withSourceOptions(command), [
    `schedule ${name} nightly${name === 'pause' ? " 'a reason'" : ''}`,
  ])
}

async function steer(
  id: string,
  event: ActorEvent,
  flags: Flags,
  done: string,
  until?: string,
): Promise<void> {
  const address: Address = addressOf(SCHEDULE_TYPE, id)
  const { handled, snapshot } = await withApi(flags, api => api.ask({ address, event, until }))
  if (isRemoved(snapshot) && event.type !== 'REMOVE') throw new NotBornError(address)
  if (flags.json) return printJson({ handled, ...shownSchedule(snapshot) })
  printLine(handled ? `${id} ${done}` : `${id} is unchanged`)
}
