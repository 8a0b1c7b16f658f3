/**
 * Removes V8's stack frames from a text. They differ between a live run and a replay, and with each line that is added to a file.
 * Frames are also found in JSON, on one line, and in a stack that was cut off.
 */

const LOCATION = String.raw`(?:\.[cm]?[jt]sx?|<anonymous>|node:[\w/]{1,80})(?:\?[^\s:]{0,80})?:\d+:\d+|\(<anonymous>`
/** The first frame must name a source file, so that a line such as "at 10:30:00" is kept. */
const FIRST = String.raw`(?<=^|\n|\\n|\t|[ |] )at [^\n]{0,400}?(?:${LOCATION})\)*`
const END = String.raw`(?::\d+:\d+|<anonymous>|\(native|\(index \d+)\)*(?![\w:)]| \(| \[as )`
const SEPARATOR = String.raw`(?:\\n|[\s|,"]){1,24}`
const OMITTED = String.raw`\.\.\. \d+ lines matching cause stack trace \.\.\.`
const FURTHER = String.raw`${SEPARATOR}(?:at [^\n]{0,400}?${END}|${OMITTED})|\n {4,}at [^\n]*`
const CUT_OFF = String.raw`${SEPARATOR}(?:a|at|at [^\n]{0,400})?$`
const FRAMES = new RegExp(`${FIRST}(?:${FURTHER})*(?:${CUT_OFF})?`, 'g')
const HAS_LOCATION = /:\d+:\d|\(<anonymous>/

export function withoutStackFrames(text: string): string {
  return text.includes('at ') && HAS_LOCATION.test(text) ? text.replace(FRAMES, '') : text
}
