/** A full-text index (SQLite FTS5, ranked by BM25) over the sections of a folder's pages. */
import Database from 'better-sqlite3'
import { listPages, MANUAL_PATH, readPage, sectionsOf } from './manual-pages.ts'

const QUERY_WORDS_MAX = 32

export type Search = (query: string) => { source: string; text: string }[]

export function indexManual(folder: string = MANUAL_PATH): Search {
  const pages = listPages(folder)
  if (pages.length === 0) throw new Error(`${folder} has no Markdown or text files`)
  const db = new Database(':memory:')
  db.exec("CREATE VIRTUAL TABLE section USING fts5(source, text, tokenize = 'porter')")
  const insert = db.prepare('INSERT INTO section VALUES (?, ?)')
  for (const file of pages)
    for (const { heading, text } of sectionsOf(readPage(file, folder)))
      if (text.trim() !== '') insert.run(file + heading.replace(/^#+/, ':'), text)
  const best = db.prepare<[string], { source: string; text: string }>(
    "SELECT source, snippet(section, 1, '', '', '…', 64) AS text FROM section(?) ORDER BY rank LIMIT 3",
  )
  return query => {
    // Quoted, so that no word is read as an operator of FTS5.
    const words = query
      .match(/[\p{L}\p{M}\p{N}]{2,}/gu)
      ?.slice(0, QUERY_WORDS_MAX)
      .map(word => `"${word}"`)
    return words === undefined ? [] : best.all(words.join(' OR '))
  }
}
