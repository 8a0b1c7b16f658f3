/** Help for JSON that a shell has mangled: the intended text, quoted for that shell. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { cutJsonHelp, jsonHelp, type Shell, shellOf } from '#runtime/tools/cli/output/json-help.js'

describe('JSON on a command line', () => {
  const meant = '{"by":"ann","n":1}'
  const arrived: readonly (readonly [string, string])[] = [
    ['{by:ann,n:1}', 'removed its double quotes'],
    ['{“by”:“ann”,“n”:1}', 'curly'],
    [`'{"by":"ann","n":1}'`, 'quotes around it'],
    ['{\\"by\\":\\"ann\\",\\"n\\":1}', 'backslashes'],
    [`{'by':'ann','n':1}`, 'need double quotes'],
  ]
  for (const [text, cause] of arrived)
    it(`is shown corrected for the input ${text}`, () => {
      const help = jsonHelp(text, 'no JSON', 'sh')
      assert.ok(help.includes(cause), help)
      assert.ok(help.endsWith(`In sh it is written '${meant}'`), help)
    })

  it('gets an example and the parser error when the intended text cannot be guessed', () => {
    const help = jsonHelp('{"by":"ann"', 'it ends too soon', 'sh')
    assert.equal(help, `expected JSON: it ends too soon. In sh it is written like '{"amount":10}'`)
  })

  it('is quoted correctly for each shell', () => {
    const inShell = (text: string, shell: Shell) => jsonHelp(text, '', shell).split(' is written ')[1]
    assert.equal(inShell(`{“by”:“O'Hara”}`, 'sh'), `'{"by":"O'\\''Hara"}'`)
    assert.equal(inShell('{by:ann}', 'cmd'), '"{\\"by\\":\\"ann\\"}"')
    // PowerShell before 7.3 strips the quotes; later versions keep the backslashes.
    assert.equal(inShell('{by:ann}', 'PowerShell'), `'{\\"by\\":\\"ann\\"}'`)
    assert.equal(inShell('{\\"by\\":\\"ann\\"}', 'PowerShell'), `'{"by":"ann"}'`)
  })

  it('is recognized when the shell split it into several arguments', () => {
    assert.match(cutJsonHelp(['start', 'order/o-1', 'a:1', 'b:2'], 'sh') ?? '', /'\{"amount":10\}'$/)
    assert.equal(cutJsonHelp(['start', 'order/o-1', 'and', 'more'], 'sh'), undefined)
  })

  it('detects the shell from environment variables', () => {
    assert.equal(shellOf({ SHELL: '/bin/bash' }, 'linux'), 'sh')
    assert.equal(shellOf({ SHELL: '/bin/bash', PSModulePath: '/opt' }, 'darwin'), 'PowerShell')
    assert.equal(shellOf({ PSModulePath: 'C:\\', PROMPT: '$P$G' }, 'win32'), 'cmd')
    assert.equal(shellOf({ PSModulePath: 'C:\\' }, 'win32'), 'PowerShell')
    assert.equal(shellOf({ PSModulePath: 'C:\\', MSYSTEM: 'MINGW64' }, 'win32'), 'sh')
  })
})
