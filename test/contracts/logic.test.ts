import { suite } from 'node:test'
import { executors } from '#test/machines/stepping.ts'
import { logicContract } from './logic.contract.ts'
import { fixtures } from './logic-fixtures.ts'

for (const [name, logicOf] of Object.entries(executors))
  suite(`${name} executor`, () => {
    for (const fixture of fixtures(logicOf)) logicContract(fixture)
  })
