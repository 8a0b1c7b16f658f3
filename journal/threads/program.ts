/**
 * The program of the journal threads. scripts/bundle.mjs replaces this URL with the source text, so that an application bundled
 * together with Perdure needs no extra file.
 */
export const program: URL | string = new URL('./main.ts', import.meta.url)
