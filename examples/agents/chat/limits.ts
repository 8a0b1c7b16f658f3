/** The limits that both the server and the pages know. */

/** Of a longer chat, the pages show only the newest messages. */
export const MESSAGES_SHOWN = 100
/** The staff's list has the chats that wait, and this many with the latest messages. */
export const CHATS_SHOWN = 20
export const FILE_MEGABYTES_MAX = 20
export const FILE_BYTES_MAX = FILE_MEGABYTES_MAX * 1024 * 1024
