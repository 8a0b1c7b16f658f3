/**
 * Adapts `problems` and `list` while a cluster has older members, which know neither a problem's detail nor lists by
 * problem.
 */

import type { Api } from '#actors/contract/contract.js'
import { UnavailableError } from '#actors/errors/errors.js'
import { FORMAT_OF } from '#actors/model/formats.js'
import { joinedProblems, messageGroupOf } from '#actors/model/problem.js'

type Verbs = Pick<Api, 'problems' | 'list'>

export function withProblemsOfFormat<All extends Verbs>(verbs: All, format: () => number): All {
  const gated: Verbs = {
    async problems(request) {
      const reply = await verbs.problems(request)
      if (format() >= FORMAT_OF.problemDetails) return reply
      return { ...reply, problems: joinedProblems(reply.problems.map(messageGroupOf)).problems }
    },
    async list(request) {
      if (request?.problem !== undefined && format() < FORMAT_OF.problemDetails)
        throw new UnavailableError(
          'actors can be listed by problem once all members are upgraded',
          undefined,
          false,
        )
      return verbs.list(request)
    },
  }
  return { ...verbs, ...gated }
}
