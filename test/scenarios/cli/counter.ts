/** A module with one small definition, for commands that take `--actors`. */
import { defineStore } from '#runtime/index.ts'

export const counter = defineStore({
  type: 'counter',
  version: '1',
  create: () => undefined,
  store: { context: { count: 0 }, on: { add: ({ count }: { count: number }) => ({ count: count + 1 }) } },
})
