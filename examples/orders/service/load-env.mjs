/**
 * Adds the settings of `.env`, if there is one, to the environment, whose own values win. `npm start` preloads this file,
 * since Node.js 20 has no `--env-file-if-exists`.
 */
import { existsSync, readFileSync } from 'node:fs'
import { parseEnv } from 'node:util'

if (existsSync('.env')) {
  const bytes = readFileSync('.env')
  // Tools of Windows write a byte order mark, which the decoder drops, and some write UTF-16.
  const text = new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : 'utf-8').decode(bytes)
  for (const [name, value] of Object.entries(parseEnv(`${text}\n`))) process.env[name] ??= value
}
