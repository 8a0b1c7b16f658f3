/** Runs a member with the life's first code in a process of its own. Argument: its options and `keep`, as JSON. */
import { joinMember } from '#test/support/members.ts'
import { definitionsOf, FIRST_CODE } from './service.ts'

const { keep, ...options } = JSON.parse(process.argv[2]!)
await joinMember({ ...options, actors: Object.values(definitionsOf(FIRST_CODE, keep, { isDown: false })) })
console.log('joined')
