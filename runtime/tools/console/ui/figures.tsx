/** The main numbers of a view, side by side. */
import './figures.css'
import type { Tone } from './controls.tsx'

interface Figure {
  readonly label: string
  readonly value: string
  readonly href?: string
  /** The figure's color. Give one only to a number that needs attention. */
  readonly tone?: Tone | undefined
}

export function Figures({ figures }: { figures: readonly Figure[] }) {
  return (
    <div class="figures">
      {figures.map(({ label, value, href, tone }) => {
        const Tag = href === undefined ? 'div' : 'a'
        return (
          <Tag key={label} class="card figure" href={href} data-tone={tone}>
            <span class="muted small">{label}</span> <strong>{value}</strong>
          </Tag>
        )
      })}
    </div>
  )
}
