import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { addressOf } from '#actors/model/address.ts'
import { settleCommandLine } from '#actors/model/settlement.ts'
import { visible } from '#runtime/core/util/visible-text.ts'

const skip = process.platform === 'win32' && 'it needs a POSIX shell'

test('a command that is copied from the JSON log names its call, and runs nothing else', { skip }, () => {
  const ascii = Array.from({ length: 128 }, (_, code) => String.fromCharCode(code))
  const calls = [...ascii, '’', '\u202e', 'é', '%27'].map(text => `pay O${text}Hara $(echo run)`)
  const lines = calls.map(call => settleCommandLine(addressOf('payout', call), { call }))
  for (const line of lines) assert.equal(visible(JSON.stringify(line)), `"${line}"`)

  const script = [`perdure() { printf '%s|%s|%s\\n' "$2" "$3" "$6"; }`, ...lines].join('\n')
  const printed = execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trimEnd().split('\n')
  const named = printed.map(line => {
    const [address, call = '', flag] = line.split('|')
    return [address, flag === '--encoded' ? decodeURIComponent(call) : call]
  })
  assert.deepEqual(
    named,
    calls.map(call => [addressOf('payout', call), call]),
  )
})
