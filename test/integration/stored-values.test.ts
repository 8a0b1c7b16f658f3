import { test } from 'node:test'
import { checkStoredValues } from '#test/support/stored-values.ts'

test('every kind of value passes the handles, the socket, HTTP, the console, an export, the SQL views and a restart', () =>
  checkStoredValues())
