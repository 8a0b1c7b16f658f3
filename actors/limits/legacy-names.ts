/** The names that earlier releases gave to limits. The option `limits` still accepts them. */

export const NEW_NAMES = {
  batchCommandsMax: 'commitCommandsMax',
  clusterBatchMessagesMax: 'atomicPublishMessagesMax',
  copyHeldBytesMax: 'copyBufferBytesMax',
  copyHeldCommitsMax: 'copyBufferCommitsMax',
  copyHeldMs: 'copyBufferMs',
  imageBytesPerSecond: 'checkpointBytesPerSecond',
  imageChunkBytes: 'checkpointChunkBytes',
  imageEntriesMin: 'checkpointEntriesMin',
  imageEntriesPerActor: 'checkpointEntriesPerActor',
  imageLookMs: 'checkpointCheckMs',
  imagePatience: 'checkpointOverdueFactor',
  queueBatchMax: 'queueAttemptsPerRequestMax',
  settleSliceEntriesMax: 'materializeSliceEntriesMax',
  unsettledSegmentsMax: 'backlogSegmentsMax',
  unsettledSharedBytesMax: 'backlogSharedBytesMax',
  unsettledStatesBytesMax: 'backlogStatesBytesMax',
} as const
