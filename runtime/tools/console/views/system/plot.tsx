/** Series over time, drawn by uPlot, which is loaded when the first plot is shown. */
import 'uplot/dist/uPlot.min.css'
import { useEffect, useRef } from 'preact/hooks'
import type UPlot from 'uplot'
import { useLoaded } from '../../api/queries.ts'
import { isUtc } from '../../ui/preferences.ts'
import { Failed } from '../../ui/states.tsx'
import { formatClock } from '../../ui/text.tsx'

export interface Series {
  readonly label: string
  /** The name of a color token: `--info`. */
  readonly color: string
  /** The token with which the area below it is filled. */
  readonly area?: string
  /** Null where there is no value. */
  readonly values: readonly (number | null)[]
}

interface PlotProps {
  readonly label: string
  /** Milliseconds since 1970. */
  readonly times: readonly number[]
  readonly series: readonly Series[]
  format(value: number): string
}

const HEIGHT = 180
/** The time axis covers at least this. */
const SECONDS_MIN = 120

export function Plot(props: PlotProps) {
  const { label, times, series } = props
  const library = useLoaded(['uplot'], async () => (await import('uplot')).default, { everyMs: false })
  const frame = useRef<HTMLDivElement>(null)
  const plot = useRef<UPlot>(null)
  const data = [times.map(at => at / 1_000), ...series.map(line => line.values)] as UPlot.AlignedData
  useEffect(() => {
    if (library.data === undefined) return undefined
    const element = frame.current!
    const own = new library.data(optionsOf(props, element), data, element)
    plot.current = own
    // When the theme changes, the plot is drawn again in the new colors. It keeps its paths, and recomputes its axes.
    const redraw = () => own.redraw(false, true)
    const resized = new ResizeObserver(() => own.setSize({ width: element.clientWidth, height: HEIGHT }))
    const themed = new MutationObserver(redraw)
    const scheme = matchMedia('(prefers-color-scheme: dark)')
    resized.observe(element)
    themed.observe(document.documentElement, { attributeFilter: ['data-theme'] })
    scheme.addEventListener('change', redraw)
    return () => {
      resized.disconnect()
      themed.disconnect()
      scheme.removeEventListener('change', redraw)
      own.destroy()
    }
  }, [library.data, isUtc.value])
  useEffect(() => plot.current?.setData(data))
  if (library.error !== undefined) return <Failed error={library.error} retry={() => location.reload()} />
  return <div ref={frame} class="plot" role="img" aria-label={label} />
}

function optionsOf({ series, format }: PlotProps, element: HTMLElement): UPlot.Options {
  // A canvas cannot use CSS color tokens, so the browser resolves them here. That is done for each drawing, since they
  // change with the theme.
  const colorOf = (token: string) => () => {
    element.style.outlineColor = `var(${token})`
    return getComputedStyle(element).outlineColor
  }
  const axis = {
    stroke: colorOf('--muted'),
    font: `12px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
    grid: { stroke: colorOf('--border'), width: 1 },
  }
  const orEmpty = (text: (value: number) => string) => (_: UPlot, value: number | null) =>
    value === null ? '' : text(value)
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [10, 16, 0, 0],
    cursor: { y: false, drag: { x: false }, points: { size: 6 } },
    // uPlot's series 0 is the time, so its indexes are one ahead of those in `series`.
    legend: { markers: { width: 0, fill: (_, index) => `var(${series[index - 1]!.color})` } },
    scales: {
      x: {
        range: ({ data: [times] }) => [
          Math.min(times[0]!, times[times.length - 1]! - SECONDS_MIN),
          times[times.length - 1]!,
        ],
      },
      y: { range: (_, __, max) => [0, (max || 1) * 1.1] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 70,
        grid: { show: false },
        // The ticks are one, two or five minutes apart, and their labels leave out the seconds.
        incrs: [60, 120, 300],
        values: (_, ticks) => ticks.map(tick => formatClock(tick * 1_000).slice(0, 5)),
      },
      { ...axis, size: 60, space: 36, values: (_, ticks) => ticks.map(format) },
    ],
    series: [
      { label: ' ', value: orEmpty(seconds => formatClock(seconds * 1_000)) },
      ...series.map(({ label, color, area }) => ({
        label,
        stroke: colorOf(color),
        fill: area === undefined ? undefined : colorOf(area),
        width: 1.5,
        points: { show: true, size: 4, width: 0, fill: colorOf(color), filter: isolated },
        value: orEmpty(format),
      })),
    ],
  }
}

/**
 * Returns the indexes of the values that are drawn as points. A value between two gaps has no line, so it gets a point.
 */
function isolated({ data }: UPlot, series: number): number[] {
  const values = [...data[series]!]
  return values.flatMap((value, at) =>
    value !== null && (values[at - 1] ?? values[at + 1] ?? null) === null ? at : [],
  )
}
