/** Checks, when it is loaded, that a release of XState which Perdure was not tested with has the internals that the executors use. */

import {
  and,
  assign,
  cancel,
  createMachine,
  emit,
  enqueueActions,
  fromPromise,
  log,
  not,
  or,
  raise,
  sendTo,
  spawnChild,
  stateIn,
  stopChild,
} from 'xstate'
import { SetupError } from '#actors/errors/errors.ts'
import { isTestedXState, NEWEST_TESTED, xstateVersion } from '../../common/xstate-version.ts'
import { kindOf } from '../../invoke/logic-kind.ts'
import type { AnyStateMachine, ListedAction } from './types.ts'

/** Makes an object of XState, and lists the fields that it must have. */
type Probe = readonly [make: () => unknown, ...fields: string[]]

const EVENT = { type: 'GO' }
const nothing = (): void => {}
const promise = () => fromPromise(async () => {})

const PROBES: Readonly<Record<string, Probe>> = {
  assign: [() => assign({}), 'resolve', 'assignment'],
  raise: [() => raise(EVENT), 'resolve', 'event', 'id', 'delay'],
  sendTo: [() => sendTo('', EVENT), 'resolve', 'to', 'event', 'id', 'delay'],
  cancel: [() => cancel(''), 'resolve', 'sendId'],
  emit: [() => emit(EVENT), 'resolve', 'event'],
  log: [() => log(), 'resolve', 'value', 'label'],
  spawnChild: [() => spawnChild(''), 'resolve', 'id', 'systemId', 'src', 'input', 'syncSnapshot'],
  stopChild: [() => stopChild(''), 'resolve', 'actorRef'],
  enqueueActions: [() => enqueueActions(nothing), 'resolve', 'collect'],
  and: [() => and([]), 'check', 'guards'],
  or: [() => or([]), 'check', 'guards'],
  not: [() => not(() => true), 'check', 'guards'],
  stateIn: [() => stateIn('a'), 'check', 'stateValue'],
  fromPromise: [() => kindOf(promise()) === 'promise' && promise(), 'config'],
  machine: [sample, 'idMap', 'root', 'implementations'],
  state: [
    () => sample().states.b,
    'next',
    'order',
    'transitions',
    'after',
    'invoke',
    'entry',
    'exit',
    'initial',
  ],
  transition: [
    () => sample().states.b?.after[0],
    'source',
    'target',
    'actions',
    'reenter',
    'eventType',
    'delay',
  ],
  snapshot: [() => sample().resolveState({ value: 'a', context: {} }), '_nodes', 'historyValue', 'machine'],
  microstep: [() => reportOfStep('@xstate.microstep'), '_transitions'],
  child: [
    () => Object(reportOfStep('@xstate.actor')).actorRef,
    'id',
    'src',
    'logic',
    'options',
    '_syncSnapshot',
  ],
  action: [() => reportOfStep('xstate.raise'), 'info', 'params', 'exec'],
  timer: [() => reportOfStep('xstate.raise')?.params, 'event', 'id', 'delay'],
  invocation: [() => reportOfStep('xstate.spawnChild')?.params, 'id', 'src', 'actorRef'],
}

function sample(): AnyStateMachine {
  return createMachine({
    initial: 'a',
    states: { a: { on: { GO: 'b' } }, b: { invoke: { src: promise() }, after: { 1: 'a' } } },
  })
}

/** The action or inspection event of that type, from a step in a scope like that of the reference executor. */
function reportOfStep(type: string): ListedAction | undefined {
  const reports: ListedAction[] = []
  const report = (given: ListedAction): void => void reports.push(given)
  const system = {
    _sendInspectionEvent: report,
    _bookId: () => 'id',
    _register: nothing,
    _unregister: nothing,
  }
  const scope = {
    self: { system },
    system,
    actionExecutor: report,
    defer: nothing,
    emit: nothing,
    stopChild: nothing,
    logger: nothing,
  }
  const machine = sample()
  machine.transition(machine.getInitialSnapshot(scope as never), EVENT, scope as never)
  return reports.find(found => found.type === type)
}

function missingInternals(): string[] {
  return Object.entries(PROBES).flatMap(([name, [make, ...fields]]) => {
    try {
      const made: object = Object(make())
      return fields.filter(field => !(field in made)).map(field => `${name}.${field}`)
    } catch {
      return name
    }
  })
}

const missing = isTestedXState ? [] : missingInternals()
if (missing.length > 0)
  throw new SetupError(
    'Unsupported',
    `XState ${xstateVersion ?? 'in this bundle'} lacks internals that Perdure uses (${missing.join(', ')}): upgrade Perdure, or run npm install xstate@${NEWEST_TESTED}`,
    { xstate: xstateVersion, missing },
  )
