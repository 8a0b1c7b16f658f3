/** Where the inspector finds actors: in the shard of an embedded runtime, or in those that a member owns now. */
import type { Address } from '../../actors/address.js'
import type { Journal } from '../../actors/journal.js'
import type { Shard } from '../embedded/embedded-service.js'
import type { FollowedStep } from '../engine/dispatch/followers.js'
import type { ActorInstance } from '../engine/step/actor-instance.js'
import type { InspectQuery } from './options.js'

export interface InspectSource {
  read(address: Address): ActorInstance | undefined
  /** The first root actors that match a query, in order of their addresses. */
  list(query: InspectQuery, limit: number): readonly Address[]
  /** The journal with an actor's history; undefined when another member has it. */
  journalOf(address: Address): Journal | undefined
  onEveryStep(listener: (step: FollowedStep) => void): () => void
  /** Called with a function that recognises the actors whose shard moves to another member: their steps are no longer reported here. */
  onLeave(listener: (hasLeft: (address: Address) => boolean) => void): () => void
}

/** @param shard returns the present shard; a restart makes a new one. */
export function shardSource(shard: () => Shard): InspectSource {
  return {
    read: address => shard().host.read(address),
    list: (query, limit) => listIn(shard(), query, limit),
    journalOf: () => shard().journal,
    onEveryStep: listener => shard().host.followers.onEveryStep(listener),
    onLeave: () => () => {},
  }
}

export function listIn({ journal }: Shard, query: InspectQuery, limit: number): readonly Address[] {
  return journal.list({ ...query, roots: true, limit }).map(one => one.address)
}
