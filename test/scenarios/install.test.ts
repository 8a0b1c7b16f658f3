import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { test } from 'node:test'

test("'npm start' names the version of Node.js that it needs", () => {
  const asOlderNode = "data:text/javascript,Object.defineProperty(process.versions,'node',{value:'24.11.0'})"
  const args = ['--import', asOlderNode, 'scripts/install-if-missing.mjs']
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  assert.deepEqual([status, stderr], [1, 'Perdure needs Node.js 26 or later, but this is 24.11.0.\n'])
})

test("'npm start' and 'npm test' install the packages first, unless there is a folder node_modules", t => {
  const root = mkdtempSync(join(tmpdir(), 'perdure clone-'))
  t.after(() => rmSync(root, { recursive: true }))
  cpSync('scripts', join(root, 'scripts'), { recursive: true })
  const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'))
  const [install] = scripts.start.split(' && ')
  assert.ok(scripts.test.startsWith(`${install} && `))
  // The project's only dependency is a folder of its own, so nothing is downloaded.
  writePackage(join(root, 'tool'), '1.0.0')
  writeFileSync(join(root, 'package.json'), JSON.stringify({ devDependencies: { tool: 'file:tool' } }))
  const env = {
    ...process.env,
    NODE_ENV: 'production',
    npm_config_offline: 'true',
    npm_config_audit: 'false',
  }
  const run = (command: string) => spawnSync(command, { cwd: root, env, shell: true, encoding: 'utf8' })

  assert.equal(run(install).status, 1, 'without a lock file, the installation fails')
  run('npm install --package-lock-only')
  assert.match(run(install).stdout, /^The packages are not installed yet/)
  assert.ok(existsSync(join(root, 'node_modules/tool/package.json')))
  const { status, stdout } = run(install)
  assert.deepEqual({ status, stdout }, { status: 0, stdout: '' })
})

for (const [how, ending] of [
  ['fails', 'exit 1'],
  ['is interrupted with Ctrl+C', 'kill -INT 0'],
])
  test(`a first installation that ${how} leaves no node_modules, so the next command tries again`, async t => {
    const root = mkdtempSync(join(tmpdir(), 'perdure clone-'))
    t.after(() => rmSync(root, { recursive: true }))
    // This stands for an npm that ends halfway, as when the network fails.
    writeFileSync(join(root, 'npm'), `#!/bin/sh\nmkdir -p node_modules/tool began\n${ending}\n`, {
      mode: 0o755,
    })
    const env = { ...process.env, PATH: `${root}${delimiter}${process.env.PATH}` }
    // A process group of its own keeps the signal away from this test.
    const options = { cwd: root, env, detached: true, stdio: 'ignore' } as const
    const [status] = await once(
      spawn(process.execPath, [resolve('scripts/install-if-missing.mjs')], options),
      'exit',
    )
    assert.ok(existsSync(join(root, 'began')))
    assert.equal(existsSync(join(root, 'node_modules')), false)
    assert.equal(status, 1)
  })

function writePackage(folder: string, version: string): void {
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ version }))
}
