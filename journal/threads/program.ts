/**
 * The program of the journal threads. scripts/bundle.mjs replaces this URL with the source text, so that an application bundled
 * together with Perdure needs no extra file.
 *
 * The URL is resolved only on use, since CommonJS has no `import.meta.resolve`, and tsx may load the source as that.
 */
export function program(): URL | string {
  return new URL(import.meta.resolve('#journal/threads/main.ts'))
}
