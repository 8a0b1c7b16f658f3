/** A form says which warnings of shared values its page has shown, since a stranger may buy while the page is open. */
import { html } from 'hono/html'
import type { BlockChoice } from './block-choices.ts'
import type { Form } from './forms.ts'
import type { Html } from './layout.ts'
import { fieldOf, subjectInWords } from './marks.ts'

const field = 'shownSharing'

/** A value that began selected despite its warning gets a new name once strangers share the value. */
const nameOf = ({ subject, isSelected }: BlockChoice): string =>
  `${fieldOf(subject)}@${isSelected ? 'selected' : 'unselected'}`

export function shownSharingField(choices: readonly BlockChoice[]): Html {
  const warned = choices.filter(({ hitsOthers }) => hitsOthers)
  return html`<input type="hidden" name="${field}" value="${warned.map(nameOf).join(' ')}">`
}

/** Whether other buyers have come to share the value since the form was shown. False for a program's form. */
export function isNewlyShared(form: Form, choice: BlockChoice): boolean {
  return form.names.includes(field) && choice.hitsOthers && !form(field).split(' ').includes(nameOf(choice))
}

export const newlySharedNotice = ({ subject }: BlockChoice): string =>
  `Nothing was saved, since another customer turns out to share this ${subjectInWords(subject)}. Read the warning, and decide again.`
