/** Lets a section of the reference link to an earlier one, instead of repeating its options or properties. */

/** Shorter texts are repeated, since they are quicker to read than a link is to follow. */
const LINKED_CHARS_MIN = 160

export interface Entry {
  readonly name: string
  /** The whole row or list item. Only equal texts count as a repetition. */
  readonly text: string
  /** A required entry is always written out. */
  readonly isRequired?: boolean
}

/** Remembers what the sections of one page have written out. */
export class Repetitions {
  readonly #sections: { link: string; texts: ReadonlySet<string> }[] = []

  /** Returns the entries that the section at `link` must write out, and sentences that say where the others are. */
  split<E extends Entry>(link: string, entries: readonly E[]): { written: E[]; references: string } {
    let written = [...entries]
    const sentences: string[] = []
    for (let match = this.#findBestMatch(written); match; match = this.#findBestMatch(written)) {
      const { shared } = match
      sentences.push(`As in ${match.link}: ${shared.map(({ name }) => name).join(', ')}.`)
      written = written.filter(entry => !shared.includes(entry))
    }
    this.#sections.push({ link, texts: new Set(written.map(({ text }) => text)) })
    return { written, references: sentences.join(' ') }
  }

  #findBestMatch(entries: readonly Entry[]): { link: string; shared: Entry[] } | undefined {
    return this.#sections
      .map(({ link, texts }) => {
        const shared = entries.filter(({ text, isRequired }) => !isRequired && texts.has(text))
        return { link, shared, chars: shared.reduce((sum, { text }) => sum + text.length, 0) }
      })
      .filter(({ chars }) => chars >= LINKED_CHARS_MIN)
      .sort((a, b) => b.chars - a.chars)[0]
  }
}
