/**
 * An agent's conversation, tokens and approvals. All of it is read from the agent's state and its pages (machines/agent/messages.ts),
 * so it needs no definition. Any field may have been redacted.
 */
import './agent.css'
import type { DynamicToolUIPart, LanguageModelUsage, ToolUIPart, UIMessage } from 'ai'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { TimelineRow } from '#actors/contract/timeline.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { childAddress } from '#actors/model/address.ts'
import { call } from '../../api/client.ts'
import { command, sendEvent } from '../../api/commands.ts'
import { useAction, useLoaded } from '../../api/queries.ts'
import { Badge, Button, type Tone } from '../../ui/controls.tsx'
import { confirm } from '../../ui/dialog.tsx'
import { ActionError, Empty } from '../../ui/states.tsx'
import { formatCount, Text } from '../../ui/text.tsx'
import { Json, valueText } from '../../ui/values.tsx'
import { Card, Facts } from '../../ui/view.tsx'
import { confirmOn } from '../decision.tsx'
import type { Draft } from './send.tsx'
import { Line, Name, Thrown } from './status.tsx'

/** What is shown of `AgentData`. An agent that was started before format 4 has no messages in its state. */
interface Agent {
  readonly waiting: readonly WaitingCall[]
  readonly usage: LanguageModelUsage
  readonly messages?: readonly UIMessage[]
  readonly queued?: readonly { readonly message: UIMessage }[]
  readonly archive?: { readonly newestPage?: string }
  readonly error?: { readonly name: string; readonly message: string }
}

interface WaitingCall {
  readonly toolCallId: string
  readonly toolName: string
  readonly input: unknown
  readonly for: 'approval' | 'output'
  readonly reason?: string
  readonly error?: string
}

/**
 * Older messages are archived in pages, each of which is a child of the agent. `pieces` are a user's messages and
 * single steps of answers. `previous` is the id of the child with the next older page.
 */
interface Page {
  readonly pieces: readonly UIMessage[]
  readonly previous?: string
}

type Part = UIMessage['parts'][number]

/** Returns the actor's context if it has the shape of an agent's, and otherwise undefined. */
export function agentIn({ context }: ActorView): Agent | undefined {
  const { waiting, usage } = Object(context)
  return Array.isArray(waiting) && 'inputTokenDetails' in Object(usage) ? (context as Agent) : undefined
}

/**
 * Returns whether an agent's timeline shows the row. The states `model` and `tool` are left out because they repeat the
 * rows of the calls, and so are the children that only store pages of messages.
 */
export function isShownOfAgent({ kind, name }: TimelineRow): boolean {
  return kind === 'state'
    ? name === 'idle' || name === 'waiting'
    : !(kind === 'child' && /^messages(-\d+-\d+)?$/.test(name))
}

/** Returns a list, or an empty one if it is absent or if redaction has replaced it with a string. */
function listOf<Item>(value: readonly Item[] | undefined): readonly Item[] {
  return Array.isArray(value) ? value : []
}

function decide({ toolCallId, toolName, input }: WaitingCall, approved: boolean, actor: ActorView): void {
  confirmOn(actor, {
    title: `${approved ? 'Approve' : 'Deny'} ${toolName}?`,
    body: (
      <>
        <p>
          {approved ? 'The tool runs with this input.' : 'The tool does not run, and the model is told why.'}
        </p>
        <Json value={input} />
      </>
    ),
    action: approved ? 'Approve' : 'Deny',
    reason: 'optional',
    run: (target, reason) =>
      sendEvent({
        ...target,
        event: { type: 'TOOL_APPROVAL', toolCallId, approved, ...(reason && { reason }) },
      }),
    done: `${toolName} is ${approved ? 'approved' : 'denied'}.`,
  })
}

/** Lines for the status: the calls that wait for a person, and the error of the last answer. */
export function Approvals({
  actor,
  agent,
  onSend,
}: {
  actor: ActorView
  agent: Agent
  onSend(draft: Draft): void
}) {
  if (actor.status !== 'active') return null
  const actionsOf = (waitingCall: WaitingCall) =>
    waitingCall.for === 'approval' ? (
      <>
        <Button verb="send" onClick={() => decide(waitingCall, false, actor)}>
          Deny
        </Button>
        <Button
          verb="send"
          onClick={() =>
            onSend({
              type: 'TOOL_APPROVAL',
              fields: { toolCallId: waitingCall.toolCallId, approved: true, input: waitingCall.input },
            })
          }
        >
          Edit input
        </Button>
        <Button verb="send" variant="primary" icon="check" onClick={() => decide(waitingCall, true, actor)}>
          Approve
        </Button>
      </>
    ) : (
      <Button
        verb="send"
        onClick={() =>
          onSend({ type: 'TOOL_OUTPUT', fields: { toolCallId: waitingCall.toolCallId, output: null } })
        }
      >
        Give its result
      </Button>
    )
  return (
    <>
      {agent.waiting.map(waitingCall => (
        <Line
          key={waitingCall.toolCallId}
          tone="warning"
          icon="user"
          title={
            <>
              <Name>{waitingCall.toolName}</Name> waits for{' '}
              {waitingCall.for === 'approval' ? 'approval' : 'its result'}
              {waitingCall.reason !== undefined && <Text>{`: ${waitingCall.reason}`}</Text>}
            </>
          }
          actions={actionsOf(waitingCall)}
        >
          <Json value={waitingCall.input} />
          {waitingCall.error !== undefined && (
            <Text lines>{`The edited input was refused: ${waitingCall.error}`}</Text>
          )}
        </Line>
      ))}
      {agent.error !== undefined && (
        <Line tone="danger" icon="alert" title={<strong>The last answer failed</strong>}>
          <Thrown error={agent.error} />
        </Line>
      )}
    </>
  )
}

/** The tokens of the whole conversation, and the models of its latest messages. */
export function Usage({ agent: { usage, messages } }: { agent: Agent }) {
  // The part that begins a step of an answer has a `record` with the model. A redacted model is a string.
  const models = listOf(messages)
    .flatMap(({ parts }) => listOf(parts))
    .flatMap(part => Object(part).record?.model ?? [])
    .map(model => (typeof model === 'string' ? model : `${model.modelId} (${model.provider})`))
  const count = (tokens: unknown) => (typeof tokens === 'number' ? formatCount(tokens) : undefined)
  const facts = {
    Total: count(usage.totalTokens),
    Input: count(usage.inputTokens),
    Output: count(usage.outputTokens),
    'From cache': count(usage.inputTokenDetails?.cacheReadTokens || undefined),
    Reasoning: count(usage.outputTokenDetails?.reasoningTokens || undefined),
  }
  return (
    <Card title="Model and tokens">
      {models.length > 0 && <Name>{[...new Set(models)].join(', ')}</Name>}
      <Facts facts={facts} />
    </Card>
  )
}

/** Loads the newest `count` pages of archived messages, and returns them oldest first. */
async function pagesOf(address: string, newest: string | undefined, count: number): Promise<Page[]> {
  const pages: Page[] = []
  for (let id = newest; id !== undefined && pages.length < count; id = pages[0]!.previous) {
    const child = await call('get', { address: childAddress(address, id) })
    // A fork that was made before format 6 has no pages.
    if (child === undefined) throw new Error('the earlier messages are not stored with this actor')
    pages.unshift(child.context as Page)
  }
  return pages
}

export function Conversation({ actor, agent }: { actor: ActorView; agent: Agent }) {
  // `count` is the number of archived pages that the user has asked for. At first, only the state's messages are shown.
  const [count, setCount] = useState(0)
  const newestPage = agent.archive?.newestPage
  const earlier = useLoaded(
    [`pages ${count} ${newestPage} ${actor.id}`],
    () => pagesOf(actor.id, newestPage, count),
    {
      everyMs: false,
      keepsPrevious: true,
    },
  )
  const pages = earlier.data ?? []
  const messages = [
    ...pages.flatMap(({ pieces }) => listOf(pieces)),
    ...listOf(agent.messages),
    ...listOf(agent.queued).map(({ message }) => message),
  ]
  const log = useRef<HTMLDivElement>(null)
  // The log scrolls to each new message, unless the user has scrolled more than a few pixels up from its end.
  const isAtEnd = useRef(true)
  useLayoutEffect(() => {
    if (isAtEnd.current) log.current!.scrollTop = log.current!.scrollHeight
  }, [actor.seq])
  const onScroll = ({
    currentTarget: { scrollTop, clientHeight, scrollHeight },
  }: {
    currentTarget: Element
  }) => {
    isAtEnd.current = scrollTop + clientHeight >= scrollHeight - 8
  }
  return (
    <Card title="Conversation" isFlush>
      <div ref={log} class="conversation" role="log" aria-label="Messages" tabIndex={0} onScroll={onScroll}>
        {(pages.length === 0 ? newestPage : pages[0]!.previous) !== undefined && (
          <Button
            isSmall
            isPending={earlier.isPrevious && !earlier.error}
            onClick={() => setCount(count + 1)}
          >
            Show earlier messages
          </Button>
        )}
        <ActionError error={earlier.error} />
        {messages.length === 0 && (
          <Empty title="No messages" icon="message">
            The timeline has its model calls and tool calls.
          </Empty>
        )}
        {messages.map(({ role, parts }, index) => (
          <div key={messages.length - index} class="message" data-role={role}>
            {messages[index - 1]?.role !== role && (
              <span class="small muted">{role === 'user' ? 'User' : 'Agent'}</span>
            )}
            {listOf(parts).map((part, at) => (
              <MessagePart key={at} part={part} />
            ))}
          </div>
        ))}
        {actor.status === 'active' && actor.value === 'model' && (
          <p class="row muted">
            <span class="spinner" /> The model is answering…
          </p>
        )}
      </div>
      {actor.status === 'active' && <Composer actor={actor} />}
    </Card>
  )
}

function MessagePart({ part }: { part: Part }) {
  if (part.type === 'step-start') {
    const { model, usage } = Object(Object(part).record)
    if (model === undefined) return null
    return (
      <span class="small muted">
        <Text>{`${model.modelId}, ${formatCount(usage?.totalTokens ?? 0)} tokens`}</Text>
      </span>
    )
  }
  if (part.type === 'text')
    return (
      <p class="message-text">
        <Text lines>{String(part.text)}</Text>
      </p>
    )
  if ('toolCallId' in part) return <ToolCall part={part} />
  const { type, ...fields } = part
  const title = part.type === 'file' ? `File ${part.filename ?? part.mediaType}` : type.replace(/^data-/, '')
  return (
    <details class="message-part">
      <summary class="muted">
        <Text>{title}</Text>
      </summary>
      {part.type === 'reasoning' ? <Text lines>{String(part.text)}</Text> : <Json value={fields} depth={4} />}
    </details>
  )
}

const CALL_STATES: Readonly<Record<string, readonly [string, Tone]>> = {
  'approval-requested': ['Needs approval', 'warning'],
  'output-available': ['Done', 'success'],
  'output-error': ['Failed', 'danger'],
  'output-denied': ['Denied', 'neutral'],
}

function ToolCall({ part }: { part: ToolUIPart | DynamicToolUIPart }) {
  const { type, state, input, output, errorText, approval } = part
  const [label, tone] = CALL_STATES[state] ?? ['In progress', 'info']
  const details = { input, output, error: errorText, reason: approval?.reason }
  return (
    <details class="message-part">
      <summary>
        <Name>{'toolName' in part ? part.toolName : type.replace(/^tool-/, '')}</Name>
        <span class="mono muted message-input">
          <Text>{valueText(input).slice(0, 200)}</Text>
        </span>
        <Badge tone={tone}>{label}</Badge>
      </summary>
      <Json
        value={Object.fromEntries(Object.entries(details).filter(([, value]) => value !== undefined))}
        depth={3}
      />
    </details>
  )
}

function Composer({ actor }: { actor: ActorView }) {
  const [text, setText] = useState('')
  const action = useAction(sendEvent)
  // An agent's tags include the types of the events that it accepts in its current state.
  const takes = (type: string) => actor.tags.includes(type)
  const submit = async (event: Event) => {
    event.preventDefault()
    if (await action.run({ address: actor.id, event: { type: 'MESSAGE', message: text } })) setText('')
  }
  const stop = () =>
    confirm({
      title: 'Stop the answer?',
      body: <p>The running model call and tool calls are stopped. What the agent has said so far is kept.</p>,
      action: 'Stop',
      run: () => command('send', { address: actor.id, event: { type: 'STOP' } }),
    })
  return (
    <form class="row composer" onSubmit={submit}>
      {takes('MESSAGE') && (
        <>
          <input
            required
            aria-label="Message"
            placeholder="Write as the user"
            value={text}
            onInput={event => setText(event.currentTarget.value)}
          />
          <Button type="submit" verb="send" isPending={action.isPending}>
            Send
          </Button>
        </>
      )}
      {takes('STOP') && (
        <Button verb="send" variant="quiet" icon="stop" onClick={stop}>
          Stop the answer
        </Button>
      )}
      <ActionError error={action.error} />
    </form>
  )
}
