/** A full-text index (SQLite FTS5, ranked by BM25) over the sections of Perdure's manual. */
import Database from 'better-sqlite3'
import { listPages, readPage } from './manual-pages.js'

const QUERY_WORDS_MAX = 32

export type Search = (query: string) => { source: string; text: string }[]

export function indexManual(): Search {
  const db = new Database(':memory:')
  db.exec("CREATE VIRTUAL TABLE section USING fts5(source, text, tokenize = 'porter')")
  const insert = db.prepare('INSERT INTO section VALUES (?, ?)')
  for (const file of listPages())
    for (const section of readPage(file).split(/^#+ /m).slice(1))
      insert.run(`${file}: ${section.split('\n', 1)[0]}`, section)
  const best = db.prepare<[string], { source: string; text: string }>(
    "SELECT source, snippet(section, 1, '', '', '…', 64) AS text FROM section(?) ORDER BY rank LIMIT 3",
  )
  return query => {
    // Quoted, so that no word is read as an operator of FTS5.
    const words = query
      .match(/[\p{L}\p{N}]{3,}/gu)
      ?.slice(0, QUERY_WORDS_MAX)
      .map(word => `"${word}"`)
    return words === undefined ? [] : best.all(words.join(' OR '))
  }
}
