// A generator function that is called without yield* does nothing, and no error says so.
// This test asks the compiler for such calls, so keep it if you write workflows.
import assert from 'node:assert/strict'
import { join, relative } from 'node:path'
import { test } from 'node:test'
import type { Node } from 'typescript/ast'
import { isCallExpression, isExpressionStatement } from 'typescript/ast/is'
import { API } from 'typescript/sync'

const root = join(import.meta.dirname, '..')

/** Returns the calls whose results are not used. */
function bareCallsIn(node: Node): Node[] {
  const calls: Node[] =
    isExpressionStatement(node) && isCallExpression(node.expression)
      ? [node.expression]
      : []
  node.forEachChild(child => void calls.push(...bareCallsIn(child)))
  return calls
}

test('no step or helper of a workflow lacks its yield*', () => {
  using api = new API({ cwd: root })
  const snapshot = api.createSnapshot({ openProjects: [join(root, 'tsconfig.json')] })
  const { program, checker, parsedCommandLine } = snapshot.getProjects()[0]!
  const forgotten = parsedCommandLine.fileNames.flatMap(path => {
    const file = program.getSourceFile(path)!
    return bareCallsIn(file)
      .filter(call => checker.getTypeAtLocation(call).getSymbol()?.name === 'Generator')
      .map(call => {
        const { line } = file.getLineAndCharacterOfPosition(call.getStart(file))
        return `${relative(root, path)}:${line + 1}: add yield*`
      })
  })
  assert.deepEqual(forgotten, [])
})
