/**
 * Adds the settings of `.env`, if there is one, to the environment, whose own values win. `npm start` preloads this
 * file, since `--env-file-if-exists` reads neither a byte order mark nor UTF-16.
 */
import { existsSync, readFileSync } from 'node:fs'
import { parseEnv } from 'node:util'

if (existsSync('.env')) {
  const bytes = readFileSync('.env')
  // Tools of Windows write a byte order mark, which the decoder drops, and some write UTF-16.
  const text = new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : 'utf-8').decode(bytes)
  const settings = parseEnv(`${text}\n`)
  // Many logins set MAIL to the path of the user's mailbox, which is no setting of the service.
  if (settings.MAIL && process.env.MAIL?.startsWith('/')) delete process.env.MAIL
  for (const [name, value] of Object.entries(settings)) process.env[name] ??= value
  warnOfUnportableValues(text)
}

/** A SIGNAL_KEY that changes on the way into a container would silently end every block of a signal. */
function warnOfUnportableValues(text) {
  for (const [, name, value] of text.matchAll(/^(\w+)=(?!['"`])(\S+)/gm)) {
    if (value.includes('#'))
      console.warn(
        `${name} in .env ends at its # here, but not in Docker. To keep its present value, delete the # and the rest.`,
      )
    else if (/\$[a-z_{$]/i.test(value))
      console.warn(
        `${name} in .env has a $, which Docker Compose replaces. For Compose, put the value in single quotes.`,
      )
  }
}
