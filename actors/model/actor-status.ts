/** The status of an actor, which both its logic and the queries of lists name. */

export type ActorStatus = 'active' | 'done' | 'error' | 'stopped'
