/** Builds the pages of the chat example where its server looks for them. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { root } from './root.ts'

export async function buildChatPages(): Promise<void> {
  const outdir = join(root, 'dist/examples/agents/chat/public')
  const { outputFiles } = await build({
    entryPoints: ['page.tsx', 'staff.tsx', 'style.css', 'index.html', 'staff.html'].map(name =>
      join(root, 'examples/agents/chat', name),
    ),
    outdir,
    loader: { '.html': 'copy' },
    format: 'esm',
    bundle: true,
    minify: true,
    write: false,
  })
  mkdirSync(outdir, { recursive: true })
  // The server of another test may be reading these files.
  for (const { path, contents } of outputFiles) {
    writeFileSync(`${path}.${process.pid}`, contents)
    renameSync(`${path}.${process.pid}`, path)
  }
}
