/** Reads the forms of the staff's pages. */
import type { Context } from 'hono'
import { html } from 'hono/html'
import { HTTPException } from 'hono/http-exception'
import { bodyOf } from '../http/body.js'
import { noteLengthMax } from './answers.js'
import type { Html } from './layout.js'

/** Reads a field. A missing one is empty. */
export type Form = (name: string) => string

export async function formOf(c: Context): Promise<Form> {
  // Other types are refused, since the middleware `csrf` may not have checked where such a request comes from.
  if (!c.req.header('content-type')?.startsWith('application/x-www-form-urlencoded'))
    throw new HTTPException(415, { message: 'Expected a form.' })
  const body = await bodyOf(c)
  if (body === undefined) throw new HTTPException(413, { message: 'The form is too large.' })
  const fields = new URLSearchParams(new TextDecoder().decode(body))
  return name => fields.get(name)?.trim() ?? ''
}

/** A `textarea`, since Enter in an `input` would press a button. */
export function noteField(label: string): Html {
  return html`<label>${label} <textarea name="note" rows="3" required maxlength="${noteLengthMax}"></textarea></label>`
}

export function readNote(form: Form, isRequired = true): string {
  // A browser counts a line break as one character, and sends two.
  const note = form('note').replaceAll('\r\n', '\n')
  if ((isRequired && note === '') || note.length > noteLengthMax)
    throw new HTTPException(400, {
      message: `This answer needs a note, of up to ${noteLengthMax} characters.`,
    })
  return note
}
