/** `--report`: the findings as one page with charts. It has no scripts, and `html` escapes every value. */
import { html, raw } from 'hono/html'
import type { Categories, Curve, TrainedModel } from '../actors/fraud/curves.ts'
import { reasonInWords } from '../actors/fraud/reasons.ts'
import type { Result } from './comparison.ts'
import type { Findings } from './findings.ts'
import { count, formatFigure } from './report.ts'

type Html = ReturnType<typeof html>
type Point = readonly [x: number, y: number]

const style = `
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 62rem; margin: 0 auto; padding: 1rem; overflow-wrap: break-word }
table { width: 100%; border-collapse: collapse }
th, td { padding: .25rem .5rem; border-bottom: 1px solid #8885; text-align: right }
th:first-child { text-align: left; font-weight: normal }
small { display: block }
h3 { font-size: 1rem }
svg { max-width: 40rem; font-size: 12px; fill: currentColor }
line { stroke: #8885 }
polyline { fill: none; stroke: #2b7bd6; stroke-width: 2.5 }
polyline + polyline { stroke: #d2691e; stroke-dasharray: 6 4 }
.warning { padding: .75rem; background: #fc04 }
.inputs { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(24rem, 100%), 1fr)); gap: 0 2rem }
.inputs th { overflow-wrap: anywhere }`

export function renderPage(model: TrainedModel, findings: Findings, reviewsPerDay: number): string {
  const { introduction, results, conclusions, warnings, advice, importantInputs } = findings
  const weights = model.curves.filter(({ input }) => importantInputs.includes(input)).flatMap(({ y }) => y)
  const range = [Math.floor(Math.min(0, ...weights)), Math.ceil(Math.max(1, ...weights))] as const
  const inputs = importantInputs.map(signal => {
    const curve = model.curves.find(({ input }) => input === signal)
    const categories = model.categories?.find(({ input }) => input === signal)
    return html`<section><h3>${reasonInWords({ signal, weight: 0 })}</h3>
${curve && drawCurve(curve, range)}${categories && listCategories(categories)}</section>`
  })
  return String(html`<!doctype html><html lang="en"><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="content-security-policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Fraud model ${model.name}</title><style>${raw(style)}</style>
<main><h1>Fraud model ${model.name}</h1>
${warnings.map(text => html`<p class="warning"><b>Warning:</b> ${text}</p>`)}
${introduction.map(text => html`<p>${text}</p>`)}
${results.length > 0 && tabulate(results)}
${conclusions.map(text => html`<p>${text}</p>`)}
<h2>Deploy</h2>
${advice.flatMap(text => text.split('\n')).map(text => html`<p>${text}</p>`)}
${results.length > 0 && drawCaught(results, reviewsPerDay)}
<h2>Important inputs</h2>
<p>The strongest come first. A weight of 0 is usual, and each 0.7 more doubles the odds of fraud.
The values of a curve are spaced by rank, and it is flat beyond its ends.</p>
<div class="inputs">${inputs}</div></main></html>`)
}

function tabulate(results: readonly Result[]): Html {
  const rows = results[0]!.figures.map(({ label }, row) => {
    const cells = results.map(({ figures }) => formatFigure(figures[row]!))
    return html`<tr><th scope="row">${label}</th>
${cells.map(([value, interval]) => html`<td>${value} <small>${interval}</small></td>`)}</tr>`
  })
  return html`<table><tr><td></td>${results.map(({ name }) => html`<th scope="col">${name}</th>`)}</tr>${rows}</table>`
}

/**
 * Draws the share of the frauds that each model finds, by the orders that are reviewed a day. The x axis has five round
 * steps. It reaches about five times the budget or, if that is more, twice the reviews with which the new model finds
 * half of the frauds.
 */
function drawCaught([present, trained]: readonly Result[], reviewsPerDay: number): Html {
  const [forHalf] = trained!.caught.find(([, share]) => share >= 0.5)!
  const widest = Math.min(trained!.caught.at(-1)![0], Math.max(5 * reviewsPerDay, 2 * forHalf))
  const step = Number((widest / 5).toPrecision(1))
  const lines = [trained!, present!].map(({ caught }) =>
    caught
      // Keep the first point beyond the axis too, so that the line reaches the chart's edge.
      .filter((_, index) => (caught[index - 1]?.[0] ?? 0) < 5 * step)
      .map(([x, y]): Point => [x / 5 / step, y]),
  )
  const ticks = [0, 1, 2, 3, 4, 5]
  return html`<h2>Fraud caught against reviews a day</h2>
<p>The share of the test's frauds that the staff would see if it reviewed the riskiest orders, and none were rejected.
The solid line is the new model, and the dashed one the present model.</p>
${drawChart(
  'reviews a day',
  ticks.map(tick => shorten(tick * step)),
  ticks.map(tick => `${20 * tick} %`),
  lines,
)}`
}

/** Draws a curve with its knots evenly spaced. All curves get the same range of weights, from `low` to `high`. */
function drawCurve({ input, x, y }: Curve, [low, high]: Point): Html {
  const step = Math.ceil((high - low) / 8)
  const [first, last] = [Math.floor(low / step), Math.ceil(high / step)]
  const ticks = Array.from({ length: last - first + 1 }, (_, index) => count((first + index) * step))
  const line = y.map(
    (weight, index): Point => [index / (x.length - 1), (weight / step - first) / (last - first)],
  )
  return drawChart(input, x.map(shorten), ticks, [line])
}

function listCategories({ weights, other, missing }: Categories): Html {
  const row = (name: string | Html, weight: number): Html =>
    html`<tr><th scope="row">${name}</th><td>${count(weight, 2)}</td></tr>`
  return html`<table>${weights.toSorted((a, b) => b[1] - a[1]).map(category => row(...category))}
${(weights.length > 0 || other !== 0) && row(html`<i>any other</i>`, other)}${row(html`<i>missing</i>`, missing)}</table>`
}

const shorten = (value: number): string =>
  value.toLocaleString('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

/** The labels are evenly spaced, and both coordinates of a point run from 0 to 1. */
function drawChart(title: string, xLabels: string[], yLabels: string[], lines: readonly Point[][]): Html {
  const left = (x: number): string => (50 + 400 * x).toFixed(1)
  const top = (y: number): string => (190 - 180 * y).toFixed(1)
  const rows = yLabels.map((label, index) => {
    const y = top(index / (yLabels.length - 1))
    return html`<line x1="50" x2="450" y1="${y}" y2="${y}"/><text x="44" y="${y}" dy="4" text-anchor="end">${label}</text>`
  })
  const columns = xLabels.map((label, index) => {
    // Many labels would overlap, so every second one is set lower.
    const y = xLabels.length > 9 && index % 2 === 1 ? 220 : 207
    return html`<text x="${left(index / (xLabels.length - 1))}" y="${y}">${label}</text>`
  })
  const paths = lines.map(
    line => html`<polyline points="${line.map(([x, y]) => `${left(x)},${top(y)}`).join(' ')}"/>`,
  )
  return html`<svg viewBox="0 0 480 244" role="img" aria-label="Chart over ${title}" text-anchor="middle">
${rows}${columns}<text x="250" y="238">${title}</text><svg width="450">${paths}</svg></svg>`
}
