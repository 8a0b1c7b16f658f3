/** The parts of a view: its heading, cards, tables, and lists of facts. */
import './view.css'
import type { ComponentChildren } from 'preact'
import { useEffect } from 'preact/hooks'
import { visible } from '#runtime/core/util/visible-text.ts'
import { parameters, setParameters } from '../links.ts'
import { Button } from './controls.tsx'
import { Text } from './text.tsx'

interface ViewProps {
  /** The heading of the view, which is also the title of the browser's tab. */
  readonly title: string
  /** Above the title: links to where the view belongs. */
  readonly above?: ComponentChildren
  /** Beside the title. */
  readonly badges?: ComponentChildren
  readonly description?: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}

export function View({ title, above, badges, description, actions, children }: ViewProps) {
  useEffect(() => {
    document.title = `${visible(title)} · Perdure`
  }, [title])
  return (
    <div class="view">
      <header class="view-header">
        <div class="view-heading">
          {above && <div class="muted">{above}</div>}
          <div class="row">
            <h1>
              <Text>{title}</Text>
            </h1>
            {badges}
          </div>
        </div>
        {description && <div class="muted view-description">{description}</div>}
        {actions && <div class="row view-actions">{actions}</div>}
      </header>
      {children}
    </div>
  )
}

interface CardProps {
  readonly title?: ComponentChildren
  readonly actions?: ComponentChildren
  /** Whether the card's body has no padding, as a table or a chart needs. */
  readonly isFlush?: boolean
  readonly children?: ComponentChildren
}

export function Card({ title, actions, isFlush, children }: CardProps) {
  return (
    <section class="card">
      {title && (
        <header class="card-header">
          <h2>{title}</h2>
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class={isFlush ? undefined : 'card-body stack'}>{children}</div>
    </section>
  )
}

export interface Column<Row> {
  readonly title: string
  /** What the column's header shows instead of the title. */
  readonly heading?: ComponentChildren
  cell(row: Row): ComponentChildren
  /** Aligned to the right. */
  readonly isNumber?: boolean
  /** Left out on a phone. */
  readonly isMinor?: boolean
}

interface TableProps<Row> {
  readonly label: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  rowKey(row: Row, index: number): string | number
}

export function Table<Row>({ label, columns, rows, rowKey }: TableProps<Row>) {
  const classOf = ({ isNumber, isMinor }: Column<Row>) =>
    [isNumber && 'number', isMinor && 'minor'].filter(Boolean).join(' ') || undefined
  return (
    <div class="table" tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map(column => (
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.heading ?? <Text>{column.title}</Text>}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={rowKey(row, index)}>
              {columns.map(column => (
                <td key={column.title} class={classOf(column)}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

/** Turns pages by the parameter `after` of the link. @param next its value for the next page, if there is one */
export function Pager({ next }: { next: string | undefined }) {
  const isFirst = !parameters.value.has('after')
  const turnTo = (after: string | undefined) => {
    setParameters({ after }, { replace: false })
    scrollTo(0, 0)
  }
  if (isFirst && next === undefined) return null
  return (
    <div class="pager">
      <Button isSmall disabled={isFirst} onClick={() => turnTo(undefined)}>
        First page
      </Button>
      <Button isSmall disabled={next === undefined} onClick={() => turnTo(next)}>
        Next page
      </Button>
    </div>
  )
}

/** Labels with their values, side by side. Undefined values are left out. */
export function Facts({ facts }: { facts: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="facts">
      {Object.entries(facts).map(
        ([label, value]) =>
          value !== undefined && (
            <div key={label}>
              <dt>
                <Text>{label}</Text>
              </dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  )
}
