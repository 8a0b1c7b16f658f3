/**
 * An agent's lifecycle as a statechart, for the inspector and the console, and for the names of states that a client may wait for.
 * It is only drawn: transition.ts computes the steps, and a test compares the two. An answer ends in `idle`, which may be left at once.
 */

import { type AnyStateMachine, createMachine } from 'xstate'

/** Makes a transition. Its guard is only a label in the drawing, and has no implementation. */
const when = (guard: string, target: string): { guard: string; target: string } => ({ guard, target })

const COMPLETE = when('answer ended', 'idle')
const WAITS = when('needs a response', 'waiting')
/** An agent is also in `tool` while it stores older messages. */
const PROCEEDS = [when('has work', 'tool'), { target: 'model' }]
const RESPONDED = [COMPLETE, ...PROCEEDS]
/** The check of an edited input also ends here, and may ask for the approval again. */
const CALL_ENDED = [COMPLETE, WAITS, when('all calls ended', 'model')]

export function agentChart(id: string): AnyStateMachine {
  return createMachine({
    id,
    initial: 'idle',
    on: {
      'xstate.done.actor.rewind': when('message replaced', '.idle'),
      'xstate.error.actor.*': when('fatal', '.error'),
      'agent.report': when('budget spent', '.error'),
    },
    states: {
      idle: {
        always: [
          when('failed', 'error'),
          when('prompt answered', 'done'),
          when('stores messages', 'tool'),
          when('message queued', 'model'),
        ],
        on: { MESSAGE: [when('budget spent', 'error'), ...PROCEEDS] },
        after: { idleMs: 'done' },
      },
      model: {
        invoke: {
          id: 'model',
          src: 'model',
          onDone: [COMPLETE, WAITS, when('has work', 'tool')],
          onError: 'idle',
        },
        on: { STOP: 'stopping' },
        after: { totalMs: [when('may have text', 'stopping'), { target: 'idle' }] },
      },
      tool: {
        invoke: { id: 'tool', src: 'tool', onDone: CALL_ENDED, onError: CALL_ENDED },
        on: { STOP: 'idle', MESSAGE: when('steered', 'model'), 'agent.report': [COMPLETE, WAITS] },
        after: { totalMs: 'idle' },
      },
      waiting: {
        invoke: { id: 'tool', src: 'tool', onDone: RESPONDED, onError: RESPONDED },
        on: {
          TOOL_APPROVAL: RESPONDED,
          TOOL_OUTPUT: RESPONDED,
          MESSAGE: RESPONDED,
          STOP: 'idle',
          'agent.report': when('has work', 'tool'),
        },
        after: { approvalMs: RESPONDED },
      },
      stopping: {
        invoke: { id: 'stopping', src: 'stopping', onDone: 'idle', onError: 'idle' },
        after: { totalMs: 'idle' },
      },
      done: { type: 'final' },
      error: { type: 'final' },
    },
  })
}
