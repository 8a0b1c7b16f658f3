/** The overview of types, with their numbers of actors. */
import type { Stats } from '#actors/contract/views.ts'
import { useQuery } from '../../api/queries.ts'
import { useDescription, useOwnTypes } from '../../api/runtime.ts'
import { href } from '../../links.ts'
import { Badge, STATUSES } from '../../ui/controls.tsx'
import { Empty, Loaded } from '../../ui/states.tsx'
import { formatCount, Text } from '../../ui/text.tsx'
import { Card, type Column, Table, View } from '../../ui/view.tsx'

export type Counts = Stats['actors']
export type Status = keyof typeof STATUSES

export const STATUS_NAMES = Object.keys(STATUSES) as Status[]

export function countOf(counts: Counts, status: Status): number {
  return counts.reduce((sum, count) => sum + (count.status === status ? count.count : 0), 0)
}

/** A column for each status, whose numbers link to the actors. */
export function statusColumns<Row extends { counts: Counts }>(
  filterOf: (row: Row) => { type: string; version?: string },
): Column<Row>[] {
  return STATUS_NAMES.map(status => ({
    title: STATUSES[status].label,
    isNumber: true,
    isMinor: status === 'stopped',
    cell(row) {
      const count = countOf(row.counts, status)
      if (count === 0) return <span class="muted">0</span>
      const text = formatCount(count)
      return (
        <a href={href.find({ ...filterOf(row), status })}>
          {status === 'error' ? <Badge tone="danger">{text}</Badge> : text}
        </a>
      )
    },
  }))
}

interface Row {
  readonly type: string
  readonly version: string | undefined
  readonly counts: Counts
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Type',
    cell: ({ type }) => (
      <a href={href.type(type)}>
        <strong>
          <Text>{type}</Text>
        </strong>
      </a>
    ),
  },
  { title: 'Kind', isMinor: true, cell: ({ type }) => <Kind type={type} /> },
  {
    title: 'Version',
    isMinor: true,
    cell: ({ version }) =>
      version === undefined ? <span class="muted">no code</span> : <Version version={version} />,
  },
  ...statusColumns<Row>(({ type }) => ({ type })),
]

export function TypesView() {
  const stats = useQuery('stats', {})
  const description = useDescription()
  const own = useOwnTypes()
  const rowsOf = (all: Counts): Row[] => {
    const defined = description.data?.types ?? []
    const types = new Set(
      [...defined, ...all]
        .map(item => item.type)
        .filter(type => !type.startsWith('perdure:') && (own?.includes(type) ?? true)),
    )
    return [...types].sort().map(type => ({
      type,
      version: defined.find(definition => definition.type === type)?.version,
      counts: all.filter(group => group.type === type),
    }))
  }
  return (
    <View title="Types" description="Each type with its chart, and where its actors are.">
      <Loaded query={description}>
        {() => (
          <Loaded query={stats}>
            {({ actors }) => (
              <Card isFlush>
                {rowsOf(actors).length === 0 ? (
                  <Empty icon="chart" title="No types yet">
                    This data directory has no actors. Start a runtime on it with <code>perdure dev</code>.
                  </Empty>
                ) : (
                  <Table label="Types" columns={COLUMNS} rows={rowsOf(actors)} rowKey={row => row.type} />
                )}
              </Card>
            )}
          </Loaded>
        )}
      </Loaded>
    </View>
  )
}

/** Shows a type's kind. It asks for the definition, because `describe` does not tell an agent from a workflow. */
function Kind({ type }: { type: string }) {
  const kind = useQuery('definition', { type }, { everyMs: false }).data?.kind
  return kind === undefined || kind === 'unknown' ? null : <Badge>{kind}</Badge>
}

/** A version that is a fingerprint is shortened. */
export function versionText(version: string): string {
  return /^[0-9a-f]{32}$/.test(version) ? version.slice(0, 8) : version
}

export function Version({ version }: { version: string }) {
  return (
    <span class="mono">
      <Text>{versionText(version)}</Text>
    </span>
  )
}
