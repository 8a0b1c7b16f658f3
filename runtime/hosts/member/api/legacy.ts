/** What the owner of a shard tells clients from before format 6. */

import type { Description } from '#actors/contract/views.js'

/**
 * Such a client would wait in vain for events that are not exported, and asks no member when it subscribes. But it refuses to connect
 * with a type of which it has no version, and its error quotes the cluster's.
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
