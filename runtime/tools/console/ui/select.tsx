/** Lists to choose from. */
import type { ComponentChildren } from 'preact'
import { BUILT_IN_PREFIX } from '#actors/model/address.ts'
import { visible } from '#runtime/core/util/visible-text.ts'
import { useDescription, useOwnTypes } from '../api/runtime.ts'

interface SelectProps {
  readonly label: string
  /** The text of the option that stands for no choice. Without it, the user must choose a value. */
  readonly none?: string
  /** Values, or values with their texts. */
  readonly options: readonly (string | readonly [value: string, text: string])[]
  readonly value: string | undefined
  onChange(value: string | undefined): void
}

/** A drop-down list. It also shows a value that is not among its options, which may have come from a link. */
export function Select({ label, none, options, value = '', onChange }: SelectProps) {
  const texts = new Map(options.map(option => (typeof option === 'string' ? [option, option] : option)))
  if (value !== '' && !texts.has(value)) texts.set(value, value)
  return (
    <select
      aria-label={label}
      value={value}
      data-chosen={(none !== undefined && value !== '') || undefined}
      onChange={event => onChange(event.currentTarget.value || undefined)}
    >
      {none !== undefined && <option value="">{none}</option>}
      {[...texts].map(([option, text]) => (
        <option key={option} value={option}>
          {visible(text)}
        </option>
      ))}
    </select>
  )
}

export function TypeSelect(props: Pick<SelectProps, 'value' | 'onChange'>) {
  return (
    <Select
      label="Type"
      none={useOwnTypes() === undefined ? 'All types' : undefined}
      options={useTypeNames()}
      {...props}
    />
  )
}

/** The application's types that the caller may see, without the built-in ones. */
export function useTypeNames(): string[] {
  const types = useDescription().data?.types ?? []
  const own = useOwnTypes()
  return types
    .map(({ type }) => type)
    .filter(type => !type.startsWith(BUILT_IN_PREFIX) && (own?.includes(type) ?? true))
}

/** Puts a visible label on a control that already has its own accessible name. */
export function Labeled({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <div class="field">
      {label}
      {children}
    </div>
  )
}
