/** A form says which marks its page has shown, so that it replaces no mark whose note the reviewer has not read. */
import { html } from 'hono/html'
import type { Client } from 'perdure'
import type { Form } from './forms.ts'
import type { Html } from './layout.ts'
import { fieldOf, type ListedMark, readMarks, type Subject } from './marks.ts'

const field = 'shownMarks'

/** A new mark on the same subject has another time. */
const nameOf = (mark: ListedMark): string => `${fieldOf(mark)}@${mark.at}`

export function shownMarksField(marks: readonly ListedMark[]): Html {
  return html`<input type="hidden" name="${field}" value="${marks.map(nameOf).join(' ')}">`
}

/** Returns the marks of these subjects that were set after the form was shown. For a program's form there are none. */
export async function readUnseenMarks(
  client: Client,
  form: Form,
  subjects: readonly Subject[],
): Promise<ListedMark[]> {
  if (!form.names.includes(field)) return []
  const shown = form(field).split(' ')
  return (await readMarks(client, subjects)).filter(mark => !shown.includes(nameOf(mark)))
}
