/** Finds actors by key, attributes, state and tag. Everything that it shows follows from its link. */
import './find.css'
import { useState } from 'preact/hooks'
import { isBuiltIn, typeOf } from '#actors/model/address.ts'
import { useQuery } from '../../api/queries.ts'
import { useDescription, useRefusal } from '../../api/runtime.ts'
import { Batches } from '../../batches/batches.tsx'
import { href, parameters, setParameters } from '../../links.ts'
import { Button, STATUSES } from '../../ui/controls.tsx'
import { Select, TypeSelect, useTypeNames } from '../../ui/select.tsx'
import { Empty, Loaded, Notice } from '../../ui/states.tsx'
import { formatCount, plural, Text } from '../../ui/text.tsx'
import { Card, Pager, View } from '../../ui/view.tsx'
import { ProblemFilter } from '../problems/problem-filter.tsx'
import { StartDialog } from '../start.tsx'
import { AttributeHint } from './attribute-hint.tsx'
import { BatchDialog } from './dialogs.tsx'
import { Results } from './results.tsx'
import { AGES, type Filter, searchOf } from './search.ts'
import { SearchBox } from './search-box.tsx'
import { SelectionBar, useSelection } from './selection.tsx'

/** Counting by a filter reads a row for each actor, so it stops here. */
const COUNT_MAX = 10_000
const ORDERS = [
  ['newest', 'Newest first'],
  ['oldest', 'Oldest first'],
  ['longest', 'Longest in state'],
  ['key', 'By key'],
] as const

/** Changes parameters of the link, and returns to the first page. */
const choose = (changes: Parameters<typeof setParameters>[0]) =>
  setParameters({ ...changes, after: undefined })

export function FindView() {
  const types = useTypeNames()
  const { filter, problem } = searchOf(parameters.value, types)
  // With `batchOn`, a type, the dialog runs a batch on that type. As `{}`, it is the dialog that starts an actor.
  const [dialog, setDialog] = useState<{ readonly batchOn?: string }>()
  const close = () => setDialog(undefined)
  return (
    <View
      title="Find"
      actions={
        <Button variant="primary" verb="start" icon="plus" onClick={() => setDialog({})}>
          Start an actor
        </Button>
      }
    >
      <search class="stack">
        <div class="find-main">
          <TypeSelect
            value={filter.type}
            onChange={type =>
              choose({ type, state: undefined, tag: undefined, version: undefined, problem: undefined })
            }
          />
          <SearchBox types={filter.type === undefined ? types : [filter.type]} />
        </div>
        <Filters filter={filter} />
      </search>
      <Batches />
      <Found filter={filter} problem={problem} onBatch={type => setDialog({ batchOn: type })} />
      {dialog?.batchOn && <BatchDialog filter={filter} firstType={dialog.batchOn} onClose={close} />}
      {dialog && !dialog.batchOn && <StartDialog type={filter.type} onClose={close} />}
    </View>
  )
}

function Filters({ filter }: { filter: Filter }) {
  const { type, state, tag, status, version, retrying, quarantined } = filter
  const types = useTypeNames()
  const all = useDescription().data?.types ?? []
  const described = all.find(candidate => candidate.type === type)
  const stored =
    useQuery('states', { type: type!, withTags: true }, { enabled: type !== undefined, everyMs: 10_000 })
      .data ?? []
  // The names come from the type's code and from its stored actors. Both lists give a tag as `#tag`, among the states.
  const names = [...(described?.states ?? []), ...stored.map(group => group.state)]
  const states = names.filter(name => !name.startsWith('#'))
  // Unlike a state, a tag often means the same in several types.
  const ofAllTypes = all.flatMap(candidate => (types.includes(candidate.type) && candidate.states) || [])
  const tags = (type === undefined ? ofAllTypes : names).flatMap(name =>
    name.startsWith('#') ? name.slice(1) : [],
  )
  const versions = described?.version === undefined ? [] : [described.version, ...described.previous]
  const toggle = (name: string, label: string, isOn = false) => (
    <Button aria-pressed={isOn} onClick={() => choose({ [name]: !isOn || undefined })}>
      {label}
    </Button>
  )
  return (
    <div class="row find-filters">
      <Select
        label="Status"
        none="Any status"
        options={Object.entries(STATUSES).map(([value, { label }]) => [value, label] as const)}
        value={status}
        onChange={status => choose({ status })}
      />
      {(type ?? state) !== undefined && (
        <Select
          label="State"
          none="Any state"
          options={states}
          value={state}
          onChange={state => choose({ state })}
        />
      )}
      {(tags.length > 0 || tag !== undefined) && (
        <Select
          label="Tag"
          none="Any tag"
          options={tags.sort()}
          value={tag}
          onChange={tag => choose({ tag })}
        />
      )}
      {(type ?? version) !== undefined && (
        <Select
          label="Version"
          none="Any version"
          options={versions.map(version => [version, `Version ${version}`] as const)}
          value={version}
          onChange={version => choose({ version })}
        />
      )}
      <Select
        label="Age"
        none="Any age"
        options={[...AGES].map(([value, { text }]) => [value, text] as const)}
        value={parameters.value.get('age') ?? undefined}
        onChange={age => choose({ age })}
      />
      {toggle('retrying', 'Retrying', retrying)}
      {toggle('quarantined', 'Quarantined', quarantined)}
      {parameters.value.size > 0 && (
        <a class="button" data-variant="quiet" href={href.find()}>
          Clear
        </a>
      )}
    </div>
  )
}

interface FoundProps {
  readonly filter: Filter
  /** What is wrong with the text of the search box, if anything. */
  readonly problem: string | undefined
  onBatch(type: string): void
}

/**
 * Returns a note for the title that says how many actors are retrying. The view Problems counts each child, while
 * this list counts their root once, so the two numbers may differ. The note is empty if the search has other
 * conditions.
 */
function useRetryingNote({ retrying, type, ...others }: Filter): string {
  const enabled = retrying === true && Object.values(others).every(value => value === undefined)
  const problems = useQuery('problems', { type }, { enabled }).data?.problems ?? []
  const total = problems.reduce((sum, { kind, count }) => sum + (kind === 'retrying' ? count : 0), 0)
  return enabled && total > 0 ? ` (${formatCount(total)} if each retrying child is counted)` : ''
}

function Found({ filter, problem, onBatch }: FoundProps) {
  // The link's parameter `problem` is the id of a group in the view Problems. The actors of such a group are listed by
  // key, and have their own count and batch.
  const group = parameters.value.get('problem') ?? undefined
  const note = useRetryingNote(group === undefined ? filter : {})
  const order =
    group !== undefined
      ? 'key'
      : (ORDERS.find(([name]) => name === parameters.value.get('order'))?.[0] ?? 'newest')
  const page = {
    ...filter,
    // The list also shows an actor as retrying if one of its children is.
    withChildren: true,
    problem: group,
    order: order === 'key' ? undefined : order,
    cursor: parameters.value.get('after') ?? undefined,
  }
  const query = useQuery('page', page, { keepsPrevious: true })
  // A count by type, status and version alone is cheap, so only other counts stop at `COUNT_MAX`.
  const isPlain = Object.entries(filter).every(
    ([name, value]) => value === undefined || /^(type|status|version)$/.test(name),
  )
  const count = useQuery(
    'count',
    { ...filter, withChildren: filter.retrying, upTo: isPlain ? undefined : COUNT_MAX },
    { keepsPrevious: true, enabled: group === undefined },
  ).data
  const found = query.data?.rows ?? []
  const selection = useSelection(found, JSON.stringify(page))
  // A batch is offered for the type of the first actor that is not built in, as schedules and batches are.
  const first = found.find(({ id }) => !isBuiltIn(id))
  const title =
    count === undefined || group !== undefined
      ? 'Actors'
      : !isPlain && count >= COUNT_MAX
        ? `${formatCount(COUNT_MAX)}+ actors`
        : plural(count, 'actor')
  // A batch of events needs only the role for sending one.
  const mayOperate = useRefusal('retry') === undefined
  const actions = (
    <>
      <Select label="Order" options={ORDERS} value={order} onChange={order => choose({ order })} />
      <Button
        verb={mayOperate ? 'retry' : 'send'}
        disabled={first === undefined || problem !== undefined || query.isPrevious}
        onClick={() => onBatch(typeOf(first!.id))}
      >
        Run a batch
      </Button>
    </>
  )
  return (
    <>
      {problem !== undefined && (
        <Notice tone="neutral">
          <Text>{problem}</Text>
        </Notice>
      )}
      {filter.where && query.data?.rows.length === 0 && <AttributeHint type={filter.type} />}
      {group !== undefined && <ProblemFilter id={group} search={{ filter, problem }} />}
      <Card title={title + note} actions={group === undefined && actions} isFlush>
        <Loaded query={query}>
          {({ rows }) =>
            rows.length === 0 ? <NothingFound /> : <Results actors={rows} selection={selection} />
          }
        </Loaded>
        <Pager next={query.isPrevious ? undefined : query.data?.cursor} />
      </Card>
      {selection.actors.length > 0 && <SelectionBar selection={selection} />}
    </>
  )
}

function NothingFound() {
  return parameters.value.size === 0 ? (
    <Empty title="No actors yet" icon="plus">
      Start one with the button above, from your program, or with <code>perdure start</code>.
    </Empty>
  ) : (
    <Empty title="No actor matches">
      A key is matched by its beginning, an attribute exactly. <a href={href.find()}>Clear the search</a> to
      see all actors.
    </Empty>
  )
}
