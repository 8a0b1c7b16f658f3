/**
 * Loads the page. Only the browser knows whether the page's URL ends with a slash, which decides what a relative URL
 * means. So the HTML names this file by a query string, and this file names the others.
 */
import { fileUrl } from './urls.ts'

/** Defined by scripts/bundle-console.mjs. */
declare const FILES: { readonly script: string; readonly style: string; readonly imports: readonly string[] }

function link(rel: string, name: string): Promise<unknown> {
  return new Promise((onload, onerror) =>
    document.head.append(
      Object.assign(document.createElement('link'), { rel, href: fileUrl(name), onload, onerror }),
    ),
  )
}

try {
  const { script, style, imports } = FILES
  await Promise.all([
    link('stylesheet', style),
    ...[script, ...imports].map(file => link('modulepreload', file)),
  ])
  await import(fileUrl(script))
} catch (error) {
  document.body.textContent = `The console cannot load its files. Reload the page, and check that the server passes all paths under ${location.pathname} to runtime.console.`
  throw error
}
