/** Everything that `runtime/` may import from `cluster/`. */

export { ClusterClient, type CommandOptions } from './client/cluster-client.js'
export type { OwnersFeed, OwnersFeedListener } from './client/owners.js'
export { type ClusterConnection, clusterOptionsOf, connectCluster } from './connection.js'
export type { ClusterOptions } from './connection-settings.js'
export type { StoredImage } from './images/image-manifest.js'
export { ImageDamagedError, ImageStore } from './images/image-store.js'
export { type LogFloor, LogFloors } from './images/log-floor.js'
export { SentRetention } from './images/sent-retention.js'
export { CommandsRetention } from './inbox/commands-retention.js'
export { commandsFromStart, positionsAfterNewLog } from './inbox/read-position.js'
export { StreamInbox } from './inbox/stream-inbox.js'
export type { CommitForm } from './log/commit-form.js'
export { ClusterCommitLog } from './log/commit-log.js'
export { followCommits } from './log/commit-reader.js'
export { sendLate } from './log/forwarded-results.js'
export { type LostTail, LostTails } from './log/lost-tails.js'
export { type LogSurvey, surveyLog } from './log/survey-log.js'
export { verifyPosition } from './log/verify-position.js'
export { type LongDisconnect, watchDisconnect } from './long-disconnect.js'
export { ClusterNotes } from './members/cluster-notes.js'
export type { MemberView } from './members/member-view.js'
export { Membership } from './members/membership.js'
export type { LastRelease } from './members/shard-table.js'
export type { ClusterObserver, LogAppendReport } from './observer.js'
export { type Answerer, type PublicAnswer, PublicService } from './service/public-service.js'
export { type PublicMessage, type PublicRequest, readRequest } from './service/read-request.js'
export { shardOf } from './shard-of.js'
export { type AccountUse, accountUse, streamInfo, streamsTrouble } from './streams/check-streams.js'
export {
  agreeOnIdentity,
  identityFromLog,
  readStoredCluster,
  type StoredCluster,
} from './streams/cluster-identity.js'
export { NOTHING_STORED } from './streams/full.js'
export { type ClusterShape, DEFAULT_SHARDS, prepareStreams } from './streams/setup.js'
export { StreamErasure, type StreamMarks } from './streams/stream-erasure.js'
export type { ClusterLayout } from './streams/stream-plans.js'
export { type ImageRow, readImages } from './view/read-images.js'
export {
  readServer,
  readStreams,
  readTail,
  type ServerRow,
  type StreamRow,
} from './view/read-streams.js'
export { type ClusterTables, type MemberRow, readTables, type ShardRow } from './view/read-tables.js'
export { packFrame, readFrame } from './wire/state-frame.js'
