/** The limits that both the server and the pages know. */

/** Of a longer chat, the pages show only the newest messages. */
export const MESSAGES_SHOWN = 100
/** The staff's list has at most this many chats that wait. */
export const WAITING_CHATS_SHOWN = 200
/** Behind those, the list has this many chats with the latest messages. */
export const CHATS_SHOWN = 20
export const FILE_MEGABYTES_MAX = 20
export const FILE_BYTES_MAX = FILE_MEGABYTES_MAX * 1024 * 1024
