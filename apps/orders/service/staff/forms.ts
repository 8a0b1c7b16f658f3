/** Reads the forms of the staff's pages. */
import type { Context } from 'hono'
import { html } from 'hono/html'
import { HTTPException } from 'hono/http-exception'
import { type MarkKind, markDays } from '../../actors/fraud/marks.ts'
import { bodyOf } from '../http/body.ts'
import { noteLengthMax } from './answers.ts'
import type { Html } from './layout.ts'

export interface Form {
  /** Reads a field. A missing one is empty. */
  (name: string): string
  /** The names of the fields that were sent, each once. */
  readonly names: readonly string[]
}

export async function formOf(c: Context, bytesMax?: number): Promise<Form> {
  // Other types are refused, since the middleware `csrf` may not have checked where such a request comes from.
  if (!c.req.header('content-type')?.startsWith('application/x-www-form-urlencoded'))
    throw new HTTPException(415, { message: 'Expected a form.' })
  const body = await bodyOf(c, bytesMax)
  if (body === undefined) throw new HTTPException(413, { message: 'The form is too large.' })
  const fields = new URLSearchParams(new TextDecoder().decode(body))
  const read = (name: string) => fields.get(name)?.trim() ?? ''
  return Object.assign(read, { names: [...new Set(fields.keys())] })
}

/**
 * A form that changes something. Enter in a field or on a checkbox presses a form's first submit button, so that button
 * has the method `dialog`, which sends nothing. A disabled button would not do, since on a checkbox Chromium then
 * presses the next one.
 */
export function actionForm(path: string, fields: Html, className = 'stack'): Html {
  return html`<form class="${className}" method="post" action="${path}"><input type="submit" formmethod="dialog" formnovalidate hidden>${fields}</form>`
}

export function noteField(label: string, note = ''): Html {
  return html`<label>${label} <textarea name="note" rows="3" required maxlength="${noteLengthMax}">${note}</textarea></label>`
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

/** The field that says how long a mark lasts. */
export function daysField(kind: MarkKind, label: string, days?: string): Html {
  const { usual, max } = markDays[kind]
  return html`<label>${label} <input name="days" type="number" min="1" max="${max}" value="${days || usual}" required></label>`
}

export function readDays(form: Form, kind: MarkKind): number {
  const { usual, max } = markDays[kind]
  const days = Number(form('days') || usual)
  if (days > 0 && days <= max) return days
  throw new HTTPException(400, { message: `Give a number of days from 1 to ${max}.` })
}
