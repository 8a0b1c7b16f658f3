/** What the owner of a shard tells clients from before format 6. */

import type { Description } from '#actors/contract/views.js'

/**
 * Changes the description of the cluster for a client from before format 6, so that it refuses the types whose events
 * are not exported. Such a client would wait in vain for those events, and asks no member when it subscribes. But it
 * refuses to connect if it has none of a type's versions, and its error quotes the cluster's version. So a text that
 * explains the problem is appended to that version.
 */
export function describedToOlderClient(
  description: Description,
  isExported: (type: string) => boolean,
): Description {
  const why = "(with 'exportEvents: false', for which this client needs a newer version of Perdure)"
  const types = description.types.map(type =>
    isExported(type.type) ? type : { ...type, version: `${type.version} ${why}`, previous: [] },
  )
  return { ...description, types }
}
