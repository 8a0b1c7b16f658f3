/** The manual as a site. Its Markdown is written for GitHub, so anchors and braces follow GitHub's rules. */
import { fileURLToPath } from 'node:url'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { copyLlmsText, sidebar, writePages } from './pages.mjs'

const srcDir = fileURLToPath(new URL('../dist/pages', import.meta.url))
writePages(srcDir)
const groups = sidebar()

export default defineConfig({
  title: 'Perdure',
  description: 'Persistent actors for Node.js',
  srcDir,
  outDir: '../dist/site',
  cacheDir: 'dist/cache',
  buildEnd: ({ outDir }) => copyLlmsText(outDir),
  ignoreDeadLinks: 'localhostLinks',
  markdown: { anchor: { slugify: slug }, attrs: { disable: true }, config: showFileNames },
  // The search index is large, and is loaded only for a search.
  vite: { build: { chunkSizeWarningLimit: 2000 } },
  themeConfig: {
    nav: groups.filter(isFirstOfFolder).map(group => ({
      text: group.text,
      link: group.items[0].link,
      activeMatch: `^/${folderOf(group)}/`,
    })),
    sidebar: groups,
    outline: [2, 3],
    search: { provider: 'local' },
  },
})

function folderOf({ items: [{ link }] }) {
  return link.split('/')[1]
}

/** Two groups of one folder would both be marked as active. */
function isFirstOfFolder(group, index, all) {
  return all.findIndex(other => folderOf(other) === folderOf(group)) === index
}

/** Labels a code block with its file name, or as an example, instead of its language. */
function showFileNames({ renderer: { rules } }) {
  const { fence } = rules
  rules.fence = (tokens, index, ...rest) => {
    const name = / ([\w./-]+\.\w+|example)$/.exec(tokens[index].info)?.[1]
    return fence(tokens, index, ...rest).replace(/(?<=<span class="lang">)\w*/, language => name ?? language)
  }
}
