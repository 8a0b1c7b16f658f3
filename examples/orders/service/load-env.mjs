/**
 * Adds the settings of `.env`, if there is one, to the environment, whose own values win. `npm start` preloads this
 * file, since Node.js 20 has no `--env-file-if-exists`.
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
}
