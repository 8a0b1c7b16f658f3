/** Limits, error codes and metrics. */
import { type Metric, Registry } from 'prom-client'
import {
  PerdureError,
  type RequestErrorCode,
  SetupError,
  type SetupErrorCode,
} from '#actors/errors/errors.ts'
import { requestStatuses, setupStatuses } from '#actors/errors/http-status.ts'
import { documentedLimits, NO_LIMIT } from '#actors/limits/limits.ts'
import { ClusterMetrics } from '#runtime/core/observe/cluster-metrics.ts'
import { EngineMetrics } from '#runtime/core/observe/engine-metrics.ts'
import { exitCodeOf } from '#runtime/tools/cli/output/exit-codes.ts'
import { root } from '../root.ts'
import { child, children, nameOf, readSources, type Source, type SyntaxNode, walk } from '../syntax.ts'
import { commentBefore } from './declarations.ts'
import { code, commentParagraphs, item, table } from './markdown.ts'

type Units = readonly (readonly [size: number, name: string])[]
const BYTES: Units = [
  [2 ** 20, ' MiB'],
  [2 ** 10, ' KiB'],
]
const TIMES: Units = [
  [86_400_000, ' d'],
  [3_600_000, ' h'],
  [60_000, ' min'],
  [1_000, ' s'],
  [1, ' ms'],
]

/** A line comment between the limits begins a section. */
export function limits(): string {
  const { source, object } = limitsObject()
  let end = object.start
  const lines = children(object, 'properties').map(property => {
    const heading = source.comments.find(
      one => one.type === 'Line' && one.start > end && one.end < property.start,
    )
    end = property.end
    const name = nameOf(child(property, 'key')) as keyof typeof documentedLimits
    const comment = commentParagraphs(commentBefore(source, property))
    if (comment === '') throw new Error(`the limit '${name}' has no comment in ${source.path}`)
    const line = item(`${code(name)} (${amountOf(name, documentedLimits[name])})`, comment)
    return heading === undefined ? line : `\n## ${heading.value.trim()}\n\n${line}`
  })
  return lines.join('\n').trim()
}

function limitsObject(): { source: Source; object: SyntaxNode } {
  for (const source of readSources(root, ['actors'])) {
    let object: SyntaxNode | undefined
    walk(source.program, node => {
      if (node.type === 'VariableDeclarator' && nameOf(child(node, 'id')) === 'documentedLimits')
        object = child(node, 'init')
    })
    if (object !== undefined) return { source, object }
  }
  throw new Error("no module of actors/ declares 'documentedLimits'")
}

function amountOf(name: string, value: number): string {
  if (value >= NO_LIMIT) return 'none'
  if (value === 0) return '0'
  const units = /Bytes/.test(name) ? BYTES : /Ms(Max)?$/.test(name) ? TIMES : []
  const [size, unit] = units.find(([size]) => value % size === 0) ?? [1, '']
  return `${(value / size).toLocaleString('en-US')}${unit}`
}

export function requestErrors(): string {
  return errorTable(requestStatuses, name => new PerdureError(name as RequestErrorCode, ''))
}

export function setupErrors(): string {
  return errorTable(setupStatuses, name => new SetupError(name as SetupErrorCode, ''))
}

/** Each code links to its heading, so the check of links finds one that has no explanation. */
function errorTable(statuses: Readonly<Record<string, number>>, errorOf: (name: string) => Error): string {
  const rows = Object.entries(statuses).map(([name, status]) => [
    `[${code(name)}](#${name.toLowerCase()})`,
    status,
    exitCodeOf(errorOf(name)),
  ])
  return table(['Code', 'HTTP status', 'Exit code'], rows)
}

export function runtimeMetrics(): string {
  return metricsOf(() => new EngineMetrics([]))
}

export function memberMetrics(): string {
  return metricsOf(() => new ClusterMetrics())
}

/** Watches the registration, because Prometheus' text format names labels only where there are samples. */
function metricsOf(create: () => unknown): string {
  const { registerMetric } = Registry.prototype
  const metrics: unknown[] = []
  Registry.prototype.registerMetric = (metric: Metric) => void metrics.push(metric)
  try {
    create()
  } finally {
    Registry.prototype.registerMetric = registerMetric
  }
  return (metrics as { name: string; help: string; type: string; labelNames: string[] }[])
    .map(({ name, help, type, labelNames }) => {
      const labels = labelNames.length === 0 ? '' : `{${labelNames.join(',')}}`
      return item(`${code(name + labels)} (${type})`, help)
    })
    .sort()
    .join('\n')
}
