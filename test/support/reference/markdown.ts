/** What the generated parts of the reference have in common. */

/** An example ends at the next tag, or with its comment. */
const EXAMPLE = /^ *\* @example\n((?: *\*(?! @).*\n)+)/m

export function exampleIn(comment: string): string | undefined {
  return EXAMPLE.exec(comment)?.[1]
    ?.replace(/^ *\* ?/gm, '')
    .trim()
}

/** A comment without its example. Each tag and each item of a list begins a paragraph. */
export function commentParagraphs(comment: string): string {
  const parts = comment
    .replace(EXAMPLE, '')
    .replace(/^ *\*+ ?/gm, '')
    .split(/\n\n|\n(?=- )|\s(?=@(?:param|throws|returns|deprecated) )/)
    .map(part =>
      part
        .replace(/\s+/g, ' ')
        .trim()
        .replace(/^@param (\S+)/, '- `$1`:')
        .replace(/(?<=^@throws (?:.*; )?)\w+Error/g, '`$&`')
        .replace(/(?<=^@throws .*Error`) (?=`)/g, ' with the code ')
        .replace(/^@deprecated/, '**Deprecated.**')
        .replace(/^@(\w)(\w+)/, (_, first: string, rest: string) => `**${first.toUpperCase()}${rest}**`),
    )
  return paragraphs(...parts.map(sentence))
}

/** With a capital and a full stop. Angle brackets outside of code are escaped, since Markdown would take them for HTML. */
export function sentence(text = ''): string {
  const escaped = text.replace(/(`[^`]*`)|</g, (_, code?: string) => code ?? '&lt;')
  const capital = escaped.replace(/^[a-z](?=[a-z]*\b)(?![a-z]*[A-Z/])/, first => first.toUpperCase())
  return capital.replace(/(?<=[^.:])$/, '.')
}

export function code(text: string): string {
  return text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``
}

/** An item of a list: a term, and what there is to say about it. */
export function item(term: string, ...texts: (string | undefined)[]): string {
  const sentences = texts.map(sentence).filter(text => text !== '')
  return sentences.length === 0 ? `- ${term}` : `- ${term}: ${sentences.join(' ')}`
}

export function table(head: readonly string[], rows: readonly (readonly unknown[])[]): string {
  return [head, head.map(() => '---'), ...rows].map(cells => `| ${cells.join(' | ')} |`).join('\n')
}

/** Leaves out the empty ones. */
export function paragraphs(...parts: readonly (string | false | undefined)[]): string {
  return parts.filter(Boolean).join('\n\n')
}
