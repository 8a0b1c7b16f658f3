/** The view Audit: who asked for which operation, when and why. */
import './audit.css'
import type { AuditView as AuditRecord } from '#actors/contract/audit.ts'
import { WHOLE_RUNTIME } from '#actors/contract/audit.ts'
import { useQuery } from '../../api/queries.ts'
import { href, parameters, setParameters } from '../../links.ts'
import { Badge, Button, type Tone } from '../../ui/controls.tsx'
import { Empty, Loaded } from '../../ui/states.tsx'
import { Ago, addressText, decoded, Text } from '../../ui/text.tsx'
import { Card, type Column, Table, View } from '../../ui/view.tsx'

const PAGE_RECORDS = 50

const LABELS: Readonly<Record<string, string>> = {
  retryDeadLetter: 'retry dead letter',
  dropDeadLetter: 'drop dead letter',
  closeCall: 'close call in doubt',
}
const TONES: Readonly<Record<string, Tone>> = {
  terminate: 'danger',
  erase: 'danger',
  dropDeadLetter: 'danger',
}
const CHANNELS: Readonly<Record<AuditRecord['via'], string>> = {
  http: 'HTTP API',
  console: 'console',
  cli: 'command line',
  batch: 'batch',
  program: 'program',
}

const COLUMNS: readonly Column<AuditRecord>[] = [
  { title: 'When', cell: ({ at }) => <Ago at={at} /> },
  {
    title: 'Caller',
    cell: ({ caller, via }) => (
      <div class="audit-cell">
        {caller === undefined ? (
          <span>{via === 'program' ? 'Your application' : 'Not identified'}</span>
        ) : (
          <a href={href.audit({ by: caller })}>
            <Text>{caller}</Text>
          </a>
        )}
        {(caller !== undefined || via !== 'program') && <span class="muted small">{CHANNELS[via]}</span>}
      </div>
    ),
  },
  {
    title: 'Operation',
    cell: ({ operation, detail }) => (
      <div class="audit-cell">
        <Badge tone={TONES[operation]}>{LABELS[operation] ?? operation}</Badge>
        {detail && (
          <span class="muted small">
            <Text>{detail}</Text>
          </span>
        )}
      </div>
    ),
  },
  {
    title: 'Actor',
    // The record of an erased actor has the actor's type, but no address.
    cell: ({ address, type, seq }) =>
      address === WHOLE_RUNTIME ? (
        <span class="muted">the runtime</span>
      ) : address === undefined ? (
        <span class="muted">
          <Text>{`${type}, erased`}</Text>
        </span>
      ) : (
        <a class="mono" href={href.actor(address, { seq })}>
          <Text>{addressText(address)}</Text>
        </a>
      ),
  },
  { title: 'Reason', cell: ({ reason }) => reason && <Text lines>{reason}</Text> },
]

export function AuditView() {
  const [actor, by, after] = ['actor', 'by', 'after'].map(name => parameters.value.get(name) ?? undefined)
  const [type, ...tokens] = actor?.split('/') ?? []
  const page = { type: type && decoded(type), by, after, limit: PAGE_RECORDS + 1 }
  // A key may have slashes, as the console shows it. If no record has such a key, the text is read as the address of a
  // link, which is percent-encoded and may name a child.
  const [shownKey, linkedKey] = [tokens.join('/'), decoded(tokens[0] ?? '')]
  const shown = useQuery('audit', { ...page, key: shownKey || undefined }, { keepsPrevious: true })
  const isLinked = shown.data?.length === 0 && linkedKey !== shownKey
  const linked = useQuery('audit', { ...page, key: linkedKey || undefined }, { enabled: isLinked })
  const query = isLinked ? linked : shown
  const isFiltered = actor !== undefined || by !== undefined
  return (
    <View title="Audit" description="Who asked for which operation, when and why.">
      <Filters key={`${actor} ${by}`} actor={actor} by={by} />
      <Loaded query={query}>
        {records =>
          records.length > 0 ? (
            <Records records={records} isFirstPage={after === undefined} />
          ) : isFiltered || after !== undefined ? (
            <Card>
              <Empty title="No record matches" action={<a href={href.audit()}>Show all records</a>}>
                Only operations and the events of signed-in callers are recorded. An actor is matched as
                type/key, a caller by the exact name.
              </Empty>
            </Card>
          ) : (
            <Card>
              <Empty title="No operation yet" icon="list">
                Retries, resets, terminations and the events of signed-in callers will appear here.
              </Empty>
            </Card>
          )
        }
      </Loaded>
    </View>
  )
}

function Filters({ actor, by }: { actor: string | undefined; by: string | undefined }) {
  const submit = (event: Event) => {
    event.preventDefault()
    const fields = new FormData(event.currentTarget as HTMLFormElement)
    const text = (name: string) => String(fields.get(name)).trim()
    setParameters({ actor: text('actor'), by: text('by'), after: undefined }, { replace: false })
  }
  return (
    <form class="audit-filters" onSubmit={submit}>
      <label class="field">
        Actor or type
        <input
          name="actor"
          defaultValue={actor}
          placeholder="order/o-1"
          autoCapitalize="off"
          spellcheck={false}
        />
      </label>
      <label class="field">
        Caller
        <input name="by" defaultValue={by} autoCapitalize="off" spellcheck={false} />
      </label>
      <Button type="submit" icon="search">
        Filter
      </Button>
    </form>
  )
}

function Records({ records, isFirstPage }: { records: readonly AuditRecord[]; isFirstPage: boolean }) {
  const rows = records.slice(0, PAGE_RECORDS)
  const turnTo = (after: string | undefined) => setParameters({ after }, { replace: false })
  return (
    <div class="audit stack">
      <Card isFlush>
        <Table label="Audit log" columns={COLUMNS} rows={rows} rowKey={({ id }) => id} />
      </Card>
      <div class="row">
        {!isFirstPage && <Button onClick={() => turnTo(undefined)}>Newest</Button>}
        {records.length > rows.length && <Button onClick={() => turnTo(rows.at(-1)!.id)}>Older</Button>}
      </div>
    </div>
  )
}
